package realserver

import (
	"errors"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// equateNetip compares addresses and prefixes as values.
var equateNetip = cmp.Options{cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{}, netip.Prefix{}, netif.Address{})}

func service(name, forward, listen string, reals ...string) Service {
	s := Service{Name: name, Forward: forward, Listen: netip.MustParseAddrPort(listen)}
	for _, r := range reals {
		server := netip.AddrPortFrom(netip.MustParseAddr(r), 0)
		s.Real = append(s.Real, server)
	}
	return s
}

func cluster(services ...Service) Cluster {
	vips := []netip.Addr{
		netip.MustParseAddr("192.0.2.100"),
		netip.MustParseAddr("192.0.2.101"),
		netip.MustParseAddr("10.0.0.1"),
	}
	return Cluster{Services: services, VIPs: vips}
}

// host returns a Host for pairs of an interface and its address.
func host(pairs ...string) Host {
	var h Host
	for i := 0; i < len(pairs); i += 2 {
		ifname, address := pairs[i], pairs[i+1]
		h.Addresses = append(h.Addresses, HostAddress{Interface: ifname, Address: netip.MustParseAddr(address)})
	}
	return h
}

func TestDesired(t *testing.T) {
	const conf = "net/ipv4/conf/"
	sysctl := func(path, value, also string, services ...string) Sysctl {
		return Sysctl{netif.Sysctl{Path: conf + path, Value: value}, also, services}
	}
	hidden := func(ifname string, services ...string) []Sysctl {
		return []Sysctl{
			sysctl("all/arp_announce", "2", "", services...),
			sysctl("all/arp_ignore", "1", "2", services...),
			sysctl(ifname+"/arp_announce", "2", "", services...),
			sysctl(ifname+"/arp_ignore", "1", "2", services...),
		}
	}
	address := func(ifname, vip string, services ...string) Address {
		return Address{netif.Address{Interface: ifname, Prefix: netip.MustParsePrefix(vip)}, services}
	}
	redirect := func(port, to uint16, services ...string) Redirect {
		rule := netif.Redirect{
			Protocol: "tcp",
			Address:  netip.MustParseAddr("192.0.2.100"),
			Port:     port,
			To:       to,
		}
		return Redirect{Redirect: rule, Services: services}
	}
	tunnel := func(name string, services ...string) TunnelState {
		return TunnelState{Name: name, Services: services}
	}
	tests := []struct {
		name     string
		services []Service
		host     Host
		want     State
	}{
		{
			name:     "dr",
			services: []Service{service("web", "dr", "192.0.2.100:80", "192.0.2.11", "192.0.2.12")},
			host:     host("lo", "127.0.0.1", "eth0", "192.0.2.11"),
			want: State{
				Sysctls:   hidden("eth0", "web"),
				Addresses: []Address{address("lo", "192.0.2.100/32", "web")},
			},
		},
		{
			name: "two services at one address share its items",
			services: []Service{
				service("web", "dr", "192.0.2.100:80", "192.0.2.11"),
				service("tls", "dr", "192.0.2.100:443", "192.0.2.11"),
				service("dns", "dr", "192.0.2.101:53", "192.0.2.12"), // not of this host
			},
			host: host("eth0", "192.0.2.11"),
			want: State{
				Sysctls:   hidden("eth0", "tls", "web"),
				Addresses: []Address{address("lo", "192.0.2.100/32", "tls", "web")},
			},
		},
		{
			name:     "tun hides the address too",
			services: []Service{service("web", "tun", "192.0.2.100:80", "198.51.100.11")},
			host:     host("eth0.100", "198.51.100.11"),
			want: State{
				Sysctls:   append(hidden("eth0.100", "web"), sysctl("tunl0/rp_filter", "2", "", "web")),
				Tunnels:   []TunnelState{tunnel("tunl0", "web")},
				Addresses: []Address{address("tunl0", "192.0.2.100/32", "web")},
			},
		},
		{
			name: "gue and gre have devices of their own",
			services: []Service{
				tunnelled("web", "192.0.2.100:80", "gue", 6080),
				tunnelled("dns", "192.0.2.101:53", "gre", noPort),
			},
			host: host("eth0", "192.0.2.11"),
			want: State{
				Sysctls: append(hidden("eth0", "dns", "web"),
					sysctl("gre0/rp_filter", "2", "", "dns"), sysctl("tunl0/rp_filter", "2", "", "web")),
				Tunnels:   []TunnelState{tunnel("gre0", "dns"), tunnel("tunl0", "web")},
				Ports:     []Port{{netip.MustParseAddrPort("0.0.0.0:6080"), []string{"web"}}},
				Addresses: []Address{address("gre0", "192.0.2.101/32", "dns"), address("tunl0", "192.0.2.100/32", "web")},
			},
		},
		{
			name:     "nat needs no address",
			services: []Service{service("web", "nat", "192.0.2.100:80", "10.0.0.11")},
			host:     host("eth1", "10.0.0.11"),
			want: State{
				Sysctls: []Sysctl{sysctl("all/accept_redirects", "0", "", "web"), sysctl("eth1/accept_redirects", "0", "", "web")},
				Replies: []Reply{{
					From: netip.MustParseAddr("10.0.0.11"),
					Via: []netip.Addr{
						netip.MustParseAddr("10.0.0.1"),
						netip.MustParseAddr("192.0.2.100"),
						netip.MustParseAddr("192.0.2.101"),
					},
					Services: []string{"web"},
				}},
			},
		},
		{
			name: "redirect needs neither address nor silence",
			services: []Service{
				redirected("web", "192.0.2.100:80", "192.0.2.11", 8080),
				redirected("tls", "192.0.2.100:443", "192.0.2.11", samePort),
			},
			host: host("eth0", "192.0.2.11"),
			want: State{Redirects: []Redirect{
				redirect(80, 8080, "web"),
				redirect(443, 443, "tls"),
			}},
		},
		{
			name: "every mode at once, by two interfaces",
			services: []Service{
				service("dr", "dr", "192.0.2.100:80", "192.0.2.11"),
				service("tun", "tun", "192.0.2.100:81", "10.0.0.11"),
				service("nat", "nat", "192.0.2.101:80", "10.0.0.11"),
			},
			host: host("eth0", "192.0.2.11", "eth1", "10.0.0.11"),
			want: State{
				Sysctls: []Sysctl{
					sysctl("all/accept_redirects", "0", "", "nat"),
					sysctl("all/arp_announce", "2", "", "dr", "tun"),
					sysctl("all/arp_ignore", "1", "2", "dr", "tun"),
					sysctl("eth0/arp_announce", "2", "", "dr"),
					sysctl("eth0/arp_ignore", "1", "2", "dr"),
					sysctl("eth1/accept_redirects", "0", "", "nat"),
					sysctl("eth1/arp_announce", "2", "", "tun"),
					sysctl("eth1/arp_ignore", "1", "2", "tun"),
					sysctl("tunl0/rp_filter", "2", "", "tun"),
				},
				Tunnels:   []TunnelState{tunnel("tunl0", "tun")},
				Addresses: []Address{address("lo", "192.0.2.100/32", "dr"), address("tunl0", "192.0.2.100/32", "tun")},
				Replies: []Reply{{
					From: netip.MustParseAddr("10.0.0.11"),
					Via: []netip.Addr{
						netip.MustParseAddr("10.0.0.1"),
						netip.MustParseAddr("192.0.2.100"),
						netip.MustParseAddr("192.0.2.101"),
					},
					Services: []string{"nat"},
				}},
			},
		},
		{
			name:     "a server address on two interfaces: the virtual address is hidden on both",
			services: []Service{service("web", "dr", "192.0.2.100:80", "192.0.2.11")},
			host:     host("eth0", "192.0.2.11", "eth1", "192.0.2.11"),
			want: State{
				Sysctls: append(hidden("eth0", "web"),
					sysctl("eth1/arp_announce", "2", "", "web"), sysctl("eth1/arp_ignore", "1", "2", "web")),
				Addresses: []Address{address("lo", "192.0.2.100/32", "web")},
			},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, err := Desired(cluster(tt.services...), tt.host)
			if err != nil {
				t.Fatal(err)
			}
			ignored := cmpopts.IgnoreFields(State{}, "Own", "Endpoints", "Silences")
			if d := cmp.Diff(tt.want, got, equateNetip, ignored); d != "" {
				t.Errorf("state (-want +got):\n%s", d)
			}
		})
	}
}

func TestDesiredHasEndpointsOfConnections(t *testing.T) {
	dr := service("dr", "dr", "192.0.2.100:80", "192.0.2.11")
	dr.Protocol = "tcp"
	nat := service("nat", "nat", "192.0.2.101:80", "10.0.0.11")
	nat.Protocol = "tcp"
	udp := service("udp", "dr", "192.0.2.100:53", "192.0.2.11")
	udp.Protocol = "udp"
	second, mapped := nat, nat
	second.Listen = netip.MustParseAddrPort("192.0.2.101:81")
	mapped.Real = []netip.AddrPort{netip.MustParseAddrPort("10.0.0.11:8080")}
	server := host("eth0", "192.0.2.11", "eth1", "10.0.0.11")
	got, err := Desired(cluster(dr, nat, second, udp, mapped), server)
	if err != nil {
		t.Fatal(err)
	}
	var want []netip.AddrPort
	for _, text := range []string{"10.0.0.11:80", "10.0.0.11:81", "10.0.0.11:8080", "192.0.2.100:80"} {
		want = append(want, netip.MustParseAddrPort(text))
	}
	if !slices.Equal(got.Endpoints, want) {
		t.Errorf("Endpoints = %v, want %v", got.Endpoints, want)
	}
	if !slices.Equal(got.Own, server.Addresses) {
		t.Errorf("Own = %v, want %v", got.Own, server.Addresses)
	}
	one := netif.Connection{Local: dr.Listen, Remote: netip.MustParseAddrPort("198.51.100.7:4000")}
	other := netif.Connection{Local: netip.MustParseAddrPort("192.0.2.11:22"), Remote: one.Remote}
	if n := got.Connections([]netif.Connection{one, other, one}); n != 2 {
		t.Errorf("Connections = %d, want 2", n)
	}
}

func TestDesiredErrors(t *testing.T) {
	web := service("web", "dr", "192.0.2.100:80", "192.0.2.11")
	tests := []struct {
		name    string
		service Service
		host    Host
		want    string
		is      error
	}{
		{
			name:    "a host of no service",
			service: web,
			host:    host("lo", "127.0.0.1", "eth0", "192.0.2.13", "eth1", "10.0.0.13", "eth0", "fe80::1"),
			want:    "no service lists an address of this host (it has 192.0.2.13 on eth0, 10.0.0.13 on eth1)",
			is:      ErrNoService,
		},
		{
			name:    "a host without a network",
			service: web,
			host:    host("lo", "127.0.0.1"),
			want:    "no service lists an address of this host (it has no address but loopback and link-local ones)",
			is:      ErrNoService,
		},
		{
			name:    "a mode that it does not know",
			service: service("web", "gue", "192.0.2.100:80", "192.0.2.11"),
			host:    host("eth0", "192.0.2.11"),
			want:    `service "web": a real server cannot be set up for forwarding by "gue"`,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, err := Desired(cluster(tt.service), tt.host)
			if err == nil || err.Error() != tt.want {
				t.Errorf("error = %v, want %s", err, tt.want)
			}
			if tt.is != nil && !errors.Is(err, tt.is) {
				t.Errorf("error = %v, want one that wraps %v", err, tt.is)
			}
			if d := cmp.Diff(State{}, got, equateNetip); d != "" {
				t.Errorf("state (-want +got):\n%s", d)
			}
		})
	}
}

func TestDROverIPv6NeedsNoSysctls(t *testing.T) {
	further := netip.MustParseAddr("2001:db8::101")
	s := service("web", "dr", "[2001:db8::100]:80", "2001:db8::12")
	s.VIPs = []netip.Addr{further}
	state, err := Desired(cluster(s), host("eth0", "2001:db8::12"))
	if err != nil {
		t.Fatal(err)
	}
	if len(state.Addresses) != 2 || state.Addresses[1].Prefix.Addr() != further {
		t.Errorf("addresses %v, want two, the second being %v", state.Addresses, further)
	}
	if len(state.Sysctls) != 0 {
		t.Errorf("sysctls %v, want none", state.Sysctls)
	}
}

func TestDesiredIgnoresLoopbackServers(t *testing.T) {
	// In a service, 127.0.0.1 means the director, not this host.
	web := service("web", "dr", "192.0.2.100:80", "127.0.0.1")
	_, err := Desired(cluster(web), host("lo", "127.0.0.1"))
	if !errors.Is(err, ErrNoService) {
		t.Errorf("error = %v, want %v", err, ErrNoService)
	}
}

func TestNATOverIPv6DisablesICMPRedirects(t *testing.T) {
	c := cluster(service("web", "nat", "[2001:db8::100]:80", "2001:db8::12"))
	director := netip.MustParseAddr("fe80::100")
	c.VIPs = append(c.VIPs, director)
	state, err := Desired(c, host("eth0", "2001:db8::12"))
	if err != nil {
		t.Fatal(err)
	}
	if len(state.Sysctls) != 1 || state.Sysctls[0].String() != "net/ipv6/conf/eth0/accept_redirects = 0" {
		t.Errorf("sysctls %v, want accept_redirects of eth0", state.Sysctls)
	}
	oneGateway := len(state.Replies) == 1 && len(state.Replies[0].Via) == 1
	if !oneGateway || state.Replies[0].Via[0] != director {
		t.Errorf("replies %v, want a route via fe80::100", state.Replies)
	}
}

func TestTunnelsOfEachFamily(t *testing.T) {
	const vip4, vip6, own4, own6 = "192.0.2.100", "2001:db8::100", "192.0.2.11", "2001:db8::11"
	tests := []struct {
		kind, checksum, vip, own string
		device                   string
		mtu                      int
		port                     string
		mss                      uint16
	}{
		{"ipip", "none", vip4, own4, "tunl0", 1480, "", 1440},
		{"ipip", "none", vip6, own4, "sit0", 1480, "", 1420},
		{"ipip", "none", vip6, own6, "ip6tnl0", 1460, "", 1400},
		{"ipip", "none", vip4, own6, "ip6tnl0", 1460, "", 1420},
		{"gue", "none", vip4, own4, "tunl0", 1468, "0.0.0.0:6080", 1428},
		{"gue", "full", vip6, own4, "sit0", 1468, "0.0.0.0:6080", 1408},
		{"gue", "remote", vip6, own6, "ip6tnl0", 1440, "[::]:6080", 1380},
		{"gre", "none", vip6, own4, "gre0", 1476, "", 1416},
		{"gre", "full", vip4, own4, "gre0", 1472, "", 1432},
		{"gre", "none", vip6, own6, "ip6gre0", 1456, "", 1396},
		{"gre", "full", vip4, own6, "ip6gre0", 1452, "", 1412},
	}
	for _, tt := range tests {
		vip := netip.MustParseAddr(tt.vip)
		listen := netip.AddrPortFrom(vip, 80)
		s := service("web", "tun", listen.String(), tt.own)
		s.Protocol = "tcp"
		s.Tunnel = Tunnel{Type: tt.kind, Checksum: tt.checksum}
		if tt.port != "" {
			s.Tunnel.Port = 6080
		}
		host := host("eth0", tt.own)
		host.MTU = map[string]int{"eth0": 1500}
		got, err := Desired(cluster(s), host)
		if err != nil {
			t.Fatal(err)
		}
		web := []string{"web"}
		address := netif.Address{Interface: tt.device, Prefix: netip.PrefixFrom(vip, vip.BitLen())}
		clamp := netif.Clamp{Address: vip, Port: 80, MSS: tt.mss}
		want := State{
			Tunnels:   []TunnelState{{tt.device, tt.mtu, web}},
			Addresses: []Address{{address, web}},
			Clamps:    []Clamp{{clamp, web}},
		}
		if tt.port != "" {
			want.Ports = []Port{{netip.MustParseAddrPort(tt.port), web}}
		}
		ignored := cmpopts.IgnoreFields(State{}, "Own", "Endpoints", "Silences", "Sysctls")
		if d := cmp.Diff(want, got, equateNetip, ignored); d != "" {
			t.Errorf("%s of %s to %s (-want +got):\n%s", tt.kind, tt.vip, tt.own, d)
		}
		// Only IPv4 has ARP and the reverse path filter.
		wantSysctls := 0
		if vip.Is4() {
			wantSysctls = 5
		}
		if len(got.Sysctls) != wantSysctls {
			t.Errorf("%s of %s to %s: sysctls %v, want %d", tt.kind, tt.vip, tt.own, got.Sysctls, wantSysctls)
		}
	}
}

func TestTunnelMTUFitsEveryEncapsulation(t *testing.T) {
	state := desired(t,
		tunnelled("a", "192.0.2.100:80", "gue", 6080),
		tunnelled("b", "192.0.2.101:80", "ipip", noPort))
	if len(state.Tunnels) != 1 || state.Tunnels[0].MTU != 1468 {
		t.Errorf("tunnels %+v, want tunl0 with an MTU of 1468", state.Tunnels)
	}
	host := host("eth0", "192.0.2.11")
	host.MTU = map[string]int{"eth0": 1290}
	ipv6 := tunnelled("a", "[2001:db8::100]:80", "ipip", noPort)
	small, err := Desired(cluster(ipv6), host)
	if err != nil || small.Tunnels[0].MTU != 1280 {
		t.Errorf("tunnels %+v (%v), want 1280, the minimum MTU of IPv6", small.Tunnels, err)
	}
}

// A director has no silences, because the master must answer ARP.
func TestSilencesOnlyForAddedIPv4VIPs(t *testing.T) {
	services := []Service{
		service("dr", "dr", "192.0.2.100:80", "192.0.2.11"),
		service("also", "tun", "192.0.2.100:81", "192.0.2.11"),
		service("six", "dr", "[2001:db8::100]:80", "2001:db8::11"),
		service("nat", "nat", "192.0.2.101:80", "192.0.2.11"),
	}
	c := cluster(services...)
	host := host("eth0", "192.0.2.11", "eth0", "2001:db8::11")
	got, err := Desired(c, host)
	if err != nil {
		t.Fatal(err)
	}
	want := []Silence{{
		Silence:  netif.Silence{Address: netip.MustParseAddr("192.0.2.100")},
		Services: []string{"also", "dr"},
	}}
	d := cmp.Diff(want, got.Silences, cmpopts.EquateComparable(netif.Silence{}))
	if d != "" {
		t.Errorf("silences (-want +got):\n%s", d)
	}
	c.Directs = true
	got, err = Desired(c, host)
	if err != nil {
		t.Fatal(err)
	}
	if !got.Directs || len(got.Silences) != 0 {
		t.Errorf("Directs = %v with the silences %v, want a director without any", got.Directs, got.Silences)
	}
}
