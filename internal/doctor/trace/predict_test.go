package trace

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/ipvsctl"
)

var equate = cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{})

func at(text string) netip.AddrPort { return netip.MustParseAddrPort(text) }
func addr(text string) netip.Addr   { return netip.MustParseAddr(text) }

const (
	directorMAC = "02:00:00:00:00:02"
	routerMAC   = "02:00:00:00:00:01"
	realMAC     = "02:00:00:00:00:11"
	clientMAC   = "02:00:00:00:00:77"
)

func mac(t *testing.T, text string) net.HardwareAddr {
	t.Helper()
	m, err := net.ParseMAC(text)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// master is the director 192.0.2.2 with the address, and one real server.
func master(t *testing.T, forward ipvsctl.Forward, port uint16) Input {
	t.Helper()
	held := func(prefix string) facts.Address {
		return facts.Address{Interface: "eth0", Prefix: netip.MustParsePrefix(prefix)}
	}
	host := &facts.Host{
		Links:     []netif.Link{{Name: "lo", Loopback: true, Up: true}, {Name: "eth0", Up: true, MAC: mac(t, directorMAC)}},
		Addresses: []facts.Address{held("192.0.2.2/24"), held("192.0.2.100/24")},
		Ways: map[netip.Addr]netif.Route{
			addr("198.51.100.7"): {Gateway: addr("192.0.2.1"), Interface: "eth0"},
			addr("192.0.2.77"):   {Interface: "eth0"},
			addr("192.0.2.11"):   {Interface: "eth0", Source: addr("192.0.2.2")},
			addr("192.0.2.12"):   {Interface: "eth0", Source: addr("192.0.2.2")},
		},
		Neighbours: map[netip.Addr]net.HardwareAddr{
			addr("192.0.2.1"):  mac(t, routerMAC),
			addr("192.0.2.11"): mac(t, realMAC),
			addr("192.0.2.77"): mac(t, clientMAC),
		},
		Table: ipvsctl.LiveTable{{
			Service: ipvsctl.Service{
				Key:       ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: addr("192.0.2.100"), Port: 80},
				Scheduler: "wlc",
			},
			Dests: []ipvsctl.LiveDest{dest("192.0.2.11", port, forward, 1)},
		}},
	}
	cfg := &config.Config{Services: []config.Service{{
		Name:      "web",
		Protocol:  "tcp",
		Scheduler: "wlc",
		Forward:   forwarding.Of(forward),
		Listen:    []netip.AddrPort{at("192.0.2.100:80")},
		Real:      []config.Real{{Address: addr("192.0.2.11")}},
	}}}
	in := Input{
		Input:    doctor.Input{Host: host, Config: cfg},
		Client:   at("198.51.100.7:40000"),
		Target:   at("192.0.2.100:80"),
		Protocol: ipvsctl.TCP,
	}
	in.Directory = doctor.NewDirectory(in.Input)
	return in
}

// removeVIP removes the virtual address from a result of master.
func removeVIP(in *Input) { in.Host.Addresses = in.Host.Addresses[:1] }

func dest(address string, port uint16, forward ipvsctl.Forward, weight uint32) ipvsctl.LiveDest {
	key := ipvsctl.DestKey{Address: addr(address), Port: port}
	return ipvsctl.LiveDest{Key: key, Forward: forward, Weight: weight}
}

func TestHops(t *testing.T) {
	const client, vip, inside = "198.51.100.7:40000", "192.0.2.100:80", "192.0.2.11:8080"
	arrival := Hop{
		From:           "router 192.0.2.1",
		To:             "director this host",
		SourceMAC:      routerMAC,
		DestinationMAC: directorMAC,
		Source:         at(client),
		Destination:    at(vip),
	}
	tests := []struct {
		name    string
		forward ipvsctl.Forward
		port    uint16
		want    []Hop
		reply   string
		need    string // one of them
	}{
		{
			name:    "dr",
			forward: ipvsctl.DR,
			port:    80,
			want: []Hop{
				arrival,
				{
					From:           "director this host",
					To:             "real server 192.0.2.11",
					SourceMAC:      directorMAC,
					DestinationMAC: realMAC,
					Source:         at(client),
					Destination:    at(vip),
				},
				{
					From:        "real server 192.0.2.11",
					To:          "its own router",
					SourceMAC:   realMAC,
					Source:      at(vip),
					Destination: at(client),
					Assumed:     true,
				},
			},
			reply: "directly from the real server to the client, with 192.0.2.100:80 as its source, bypassing the director",
			need:  "192.0.2.100/32 on lo, or its kernel drops the packet",
		},
		{
			name:    "tun",
			forward: ipvsctl.TUN,
			port:    80,
			want: []Hop{
				arrival,
				{
					From:           "director this host",
					To:             "real server 192.0.2.11",
					SourceMAC:      directorMAC,
					DestinationMAC: realMAC,
					Source:         at(client),
					Destination:    at(vip),
					Outer:          &Outer{"ipip", addr("192.0.2.2"), addr("192.0.2.11")},
				},
				{
					From:        "real server 192.0.2.11",
					To:          "its own next hop to the client",
					Source:      at(vip),
					Destination: at(client),
					Assumed:     true,
				},
			},
			reply: "directly from the real server to the client, with 192.0.2.100:80 as its source, bypassing the director",
			need:  "tunl0 up, with 192.0.2.100/32 on it, to decapsulate the packet",
		},
		{
			name:    "nat",
			forward: ipvsctl.NAT,
			port:    8080,
			want: []Hop{
				arrival,
				{
					From:           "director this host",
					To:             "real server 192.0.2.11",
					SourceMAC:      directorMAC,
					DestinationMAC: realMAC,
					Source:         at(client),
					Destination:    at(inside),
				},
				{
					From:           "real server 192.0.2.11",
					To:             "director this host",
					SourceMAC:      realMAC,
					DestinationMAC: directorMAC,
					Source:         at(inside),
					Destination:    at(client),
					Assumed:        true,
				},
				{
					From:           "director this host",
					To:             "router 192.0.2.1",
					SourceMAC:      directorMAC,
					DestinationMAC: routerMAC,
					Source:         at(vip),
					Destination:    at(client),
					Assumed:        true,
				},
			},
			reply: "through the director, which changes its source to 192.0.2.100:80",
			need:  "a server that listens on 192.0.2.11:8080",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			j := Predict(master(t, tt.forward, tt.port))
			if d := cmp.Diff(tt.want, j.Hops, equate); d != "" {
				t.Errorf("hops (-want +got):\n%s", d)
			}
			if j.Ends != "" {
				t.Errorf("the journey ends: %s", j.Ends)
			}
			if j.Reply != tt.reply {
				t.Errorf("reply %q, want %q", j.Reply, tt.reply)
			}
			if needs := strings.Join(j.Needs, "\n"); !strings.Contains(needs, tt.need) {
				t.Errorf("needs %q, want %q among them", j.Needs, tt.need)
			}
			want := &Service{Name: "web", Match: "tcp 192.0.2.100:80", Scheduler: "wlc", From: "the kernel"}
			if d := cmp.Diff(want, j.Service); d != "" {
				t.Errorf("service (-want +got):\n%s", d)
			}
		})
	}
}

func TestAClientOfTheSegmentIsAnsweredDirectly(t *testing.T) {
	in := master(t, ipvsctl.DR, 80)
	in.Client = at("192.0.2.77:40000")
	j := Predict(in)
	first := j.Hops[0]
	last := j.Hops[len(j.Hops)-1]
	fromClient := first.From == "client 192.0.2.77" && first.SourceMAC == clientMAC
	toClient := last.To == "client 192.0.2.77" && last.DestinationMAC == clientMAC
	if !fromClient || !toClient {
		t.Errorf("first hop %+v, last hop %+v, want the client at both ends", first, last)
	}
}

// Only IPv4 needs settings for ARP and the reverse path filter.
func TestRealServerSettingsOfEachFamily(t *testing.T) {
	const six = "[2001:db8::100]:80"
	tests := []struct {
		name   string
		target string
		real   string
		tunnel ipvsctl.Tunnel
		want   []string
	}{
		{
			name:   "dr",
			target: "192.0.2.100:80",
			tunnel: ipvsctl.Tunnel{},
			want: []string{
				"192.0.2.100/32 on lo, or its kernel drops the packet",
				"arp_ignore 1 and arp_announce 2, or it answers ARP for the address instead of the director"},
		},
		{
			name:   "dr, IPv6",
			target: six,
			tunnel: ipvsctl.Tunnel{},
			want: []string{
				"2001:db8::100/128 on lo, or its kernel drops the packet"},
		},
		{
			name:   "gue",
			target: "192.0.2.100:80",
			real:   "192.0.2.11",
			tunnel: ipvsctl.Tunnel{Type: ipvsctl.GUE, Port: 6080},
			want: []string{
				"tunl0 up, with 192.0.2.100/32 on it, to decapsulate the packet",
				"a socket that receives GUE on UDP port 6080",
				"rp_filter 0 or 2 on tunl0, because the reply leaves by another interface"},
		},
		{
			name:   "gre, IPv6 in IPv6",
			target: six,
			real:   "2001:db8::11",
			tunnel: ipvsctl.Tunnel{Type: ipvsctl.GRE},
			want: []string{
				"ip6gre0 up, with 2001:db8::100/128 on it, to decapsulate the packet"},
		},
	}
	for _, tt := range tests {
		vip := at(tt.target).Addr()
		got := directRoutingNeeds(vip)
		if tt.real != "" {
			key := ipvsctl.DestKey{Address: addr(tt.real)}
			got = tunnelNeeds(ipvsctl.Dest{Key: key, Tunnel: tt.tunnel}, vip)
		}
		if d := cmp.Diff(tt.want, got); d != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, d)
		}
	}
}

func TestAClientInTheRealServersNetworkByNAT(t *testing.T) {
	const need = "no direct route to the client"
	in := master(t, ipvsctl.NAT, 8080)
	needs := strings.Join(Predict(in).Needs, "\n")
	if strings.Contains(needs, need) {
		t.Errorf("a client elsewhere needs:\n%s", needs)
	}
	in.Client = at("192.0.2.77:40000")
	needs = strings.Join(Predict(in).Needs, "\n")
	if !strings.Contains(needs, need) {
		t.Errorf("a client in the segment needs:\n%s", needs)
	}
}

func TestRedirectNeedsNoAddress(t *testing.T) {
	in := master(t, ipvsctl.DR, 80)
	in.Config.Services[0].Redirect = true
	needs := strings.Join(Predict(in).Needs, "\n")
	if strings.Contains(needs, "on lo") || !strings.Contains(needs, "redirects 192.0.2.100:80") {
		t.Errorf("needs:\n%s", needs)
	}
}

func TestJourneysThatEnd(t *testing.T) {
	tests := []struct {
		name   string
		change func(*Input)
		want   string
	}{
		{
			name:   "no host has the address",
			change: removeVIP,
			want:   "no host that this host can reach by ARP has 192.0.2.100",
		},
		{
			name:   "no host has the IPv6 address",
			change: func(in *Input) { in.Target = at("[2001:db8::100]:80") },
			want:   "no host that this host can reach by neighbour discovery has 2001:db8::100",
		},
		{
			name: "no host could be queried",
			change: func(in *Input) {
				removeVIP(in)
				in.Segment = &facts.Segment{Unknown: []facts.Unknown{
					{What: "who has 192.0.2.100", Reason: "operation not permitted"},
				}}
			},
			want: "this host could not find out which host has 192.0.2.100",
		},
		{
			name:   "no service",
			change: func(in *Input) { in.Target = at("192.0.2.100:81") },
			want:   "IPVS has no service for tcp 192.0.2.100:81",
		},
		{
			name:   "another protocol",
			change: func(in *Input) { in.Protocol = ipvsctl.UDP },
			want:   "IPVS has no service for udp 192.0.2.100:80",
		},
		{
			name:   "no real server",
			change: func(in *Input) { in.Host.Table[0].Dests = nil },
			want:   "no real server accepts new connections",
		},
		{
			name:   "weight 0",
			change: func(in *Input) { in.Host.Table[0].Dests[0].Weight = 0 },
			want:   "no real server accepts new connections",
		},
		{
			name:   "no route",
			change: func(in *Input) { delete(in.Host.Ways, addr("192.0.2.11")) },
			want:   "there is no route to real server 192.0.2.11",
		},
		{
			name: "DR across a router",
			change: func(in *Input) {
				in.Host.Ways[addr("192.0.2.11")] = netif.Route{Gateway: addr("192.0.2.1"), Interface: "eth0"}
			},
			want: "real server 192.0.2.11 is behind router 192.0.2.1",
		},
		{
			name: "its real server is gone",
			change: func(in *Input) {
				in.Connections = []ipvsctl.Connection{
					{Protocol: ipvsctl.TCP, Client: in.Client, Virtual: in.Target, Dest: at("192.0.2.99:80")},
				}
			},
			want: "192.0.2.99:80 is no longer a real server of the service",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			in := master(t, ipvsctl.DR, 80)
			tt.change(&in)
			j := Predict(in)
			if !strings.HasPrefix(j.Ends, tt.want) || j.Reply != "" || len(j.Needs) > 0 {
				t.Errorf("ends %q, reply %q, needs %q, want %q and nothing more", j.Ends, j.Reply, j.Needs, tt.want)
			}
		})
	}
}

func TestOtherHostCannotKnowRealServer(t *testing.T) {
	in := master(t, ipvsctl.DR, 80)
	removeVIP(&in)
	in.Host.Table = nil
	in.Directory.Learn(mac(t, "02:00:00:00:00:03"), doctor.Machine{Role: doctor.Director, Address: addr("192.0.2.3")})
	question := facts.Question{Interface: "eth0", Address: addr("192.0.2.100")}
	answers := []arp.Answer{{MAC: mac(t, "02:00:00:00:00:03")}, {MAC: mac(t, realMAC)}}
	in.Segment = &facts.Segment{Owners: map[facts.Question][]arp.Answer{question: answers}}
	j := Predict(in)
	elsewhere := !j.Here && j.Director == "director 192.0.2.3"
	fromConfig := j.Service != nil && j.Service.From == "the configuration"
	if !elsewhere || j.Choice != nil || !fromConfig {
		t.Errorf("journey %+v", j)
	}
	unknown := strings.Join(j.Unknown, "\n")
	saysWhy := strings.Contains(unknown, "all of them answer for 192.0.2.100")
	if !saysWhy || !strings.Contains(unknown, "run haldir trace there") {
		t.Errorf("unknown:\n%s", unknown)
	}
}

func TestSourceNATIsCalledThat(t *testing.T) {
	for _, forward := range []forwarding.Mode{"nat", "snat"} {
		in := master(t, ipvsctl.NAT, 8080)
		in.Config.Services[0].Forward = forward
		j := Predict(in)
		if got := j.Choice.Candidates[0].Forward; got != forward {
			t.Errorf("a service with %s is shown as %s", forward, got)
		}
	}
}
