package realserver

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/linux/netif"
)

var serverIP = netip.MustParseAddr("192.0.2.11")

// appliedBench returns a host that is set up for every mode, and its State.
func appliedBench(t *testing.T) (bench, State) {
	t.Helper()
	b := newBench(t)
	b.routes = []netif.Route{{Gateway: netip.MustParseAddr("192.0.2.100"), Interface: "eth0"}}
	state := desired(t, plainModes()...)
	if err := b.Apply(t.Context(), state); err != nil {
		t.Fatal(err)
	}
	return b, state
}

func hasFinding(all []Finding, want Finding) bool {
	return slices.ContainsFunc(all, func(f Finding) bool { return cmp.Equal(f, want) })
}

func TestVerifyReadsEveryItem(t *testing.T) {
	b, state := appliedBench(t)
	got, err := b.Verify(t.Context(), state)
	if err != nil {
		t.Fatal(err)
	}
	const conf = "sysctl net/ipv4/conf/"
	hiding := []string{"dr", "tun"}
	want := []Finding{
		{Item: conf + "all/accept_redirects", Want: "0", Got: "0", OK: true, Services: []string{"nat"}},
		{Item: conf + "all/arp_announce", Want: "2", Got: "2", OK: true, Services: hiding},
		{Item: conf + "all/arp_ignore", Want: "1 or 2", Got: "1", OK: true, Services: hiding},
		{Item: conf + "eth0/accept_redirects", Want: "0", Got: "0", OK: true, Services: []string{"nat"}},
		{Item: conf + "eth0/arp_announce", Want: "2", Got: "2", OK: true, Services: hiding},
		{Item: conf + "eth0/arp_ignore", Want: "1 or 2", Got: "1", OK: true, Services: hiding},
		{Item: conf + "tunl0/rp_filter", Want: "2", Got: "2", OK: true, Services: []string{"tun"}},
		{Item: "ARP silence about 192.0.2.100", Want: "in force", Got: "in force", OK: true, Services: []string{"dr"}},
		{Item: "ARP silence about 192.0.2.101", Want: "in force", Got: "in force", OK: true, Services: []string{"tun"}},
		{
			Item:     "redirect tcp 192.0.2.102:80 to port 8080",
			Want:     "in force",
			Got:      "in force",
			OK:       true,
			Services: []string{"redirect"},
		},
		{
			Item:     "clamp of TCP segments for 192.0.2.101:80 to 1440",
			Want:     "in force",
			Got:      "in force",
			OK:       true,
			Services: []string{"tun"},
		},
		{Item: "interface lo", Want: "up", Got: "up", OK: true, Services: []string{"dr"}},
		{Item: "interface tunl0", Want: "up", Got: "up", OK: true, Services: []string{"tun"}},
		{Item: "MTU of interface tunl0", Want: "1480", Got: "1480", OK: true, Services: []string{"tun"}},
		{Item: "address 192.0.2.100/32 on lo", Want: byUs, Got: byUs, OK: true, Services: []string{"dr"}},
		{Item: "address 192.0.2.101/32 on tunl0", Want: byUs, Got: byUs, OK: true, Services: []string{"tun"}},
		{Item: "holders of 192.0.2.11 on eth0", Want: "this host alone", Got: "this host alone", OK: true},
		{
			Item:     "way of replies from 192.0.2.11 to clients",
			Want:     "via 10.0.0.1 or 192.0.2.100 or 192.0.2.101",
			Got:      "via 192.0.2.100 on eth0",
			OK:       true,
			Services: []string{"nat"},
		},
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("findings (-want +got):\n%s", d)
	}
}

func TestVerifyReportsFaultWithRemedy(t *testing.T) {
	const repair = "haldir realserver apply"
	route := func(gateway, ifname string, metric int) netif.Route {
		r := netif.Route{Interface: ifname, Metric: metric}
		if gateway != "" {
			r.Gateway = netip.MustParseAddr(gateway)
		}
		return r
	}
	const firstVIP = 2 // the index of the first address that Apply has added
	const replies = "way of replies from 192.0.2.11 to clients"
	const via = "via 10.0.0.1 or 192.0.2.100 or 192.0.2.101"
	const redirect = "replies must leave through the director, which also reroutes SSH: " +
		"if you log in from another network, first add a route to it through the present gateway; " +
		"then, " +
		"in the network configuration of the system, set the default route to the " +
		"address of the director in the network of this host; or use forward = \"snat\""
	tests := []struct {
		name  string
		spoil func(b bench)
		want  Finding
	}{
		{
			name:  "a sysctl",
			spoil: func(b bench) { b.sysctls["net/ipv4/conf/all/arp_ignore"] = "3" },
			want: Finding{
				Item:     "sysctl net/ipv4/conf/all/arp_ignore",
				Want:     "1 or 2",
				Got:      "3",
				Remedy:   repair,
				Services: []string{"dr", "tun"},
			},
		},
		{
			name:  "a sysctl that is gone",
			spoil: func(b bench) { delete(b.sysctls, "net/ipv4/conf/tunl0/rp_filter") },
			want: Finding{
				Item:     "sysctl net/ipv4/conf/tunl0/rp_filter",
				Want:     "2",
				Got:      "absent",
				Remedy:   repair,
				Services: []string{"tun"},
			},
		},
		{
			name:  "an interface that is down",
			spoil: func(b bench) { b.links["lo"] = netif.Tunnel{Name: "lo", Exists: true} },
			want:  Finding{Item: "interface lo", Want: "up", Got: "down", Remedy: "ip link set lo up", Services: []string{"dr"}},
		},
		{
			name:  "an interface that is gone",
			spoil: func(b bench) { b.links["tunl0"] = netif.Tunnel{Name: "tunl0"} },
			want:  Finding{Item: "interface tunl0", Want: "up", Got: "absent", Remedy: repair, Services: []string{"tun"}},
		},
		{
			name:  "an address that is gone",
			spoil: func(b bench) { b.addresses = b.addresses[:firstVIP] },
			want: Finding{
				Item:     "address 192.0.2.100/32 on lo",
				Want:     byUs,
				Got:      "absent",
				Remedy:   repair,
				Services: []string{"dr"},
			},
		},
		{
			name:  "an address of another program",
			spoil: func(b bench) { b.addresses[firstVIP].Ours = false },
			want: Finding{
				Item:     "address 192.0.2.100/32 on lo",
				Want:     byUs,
				Got:      byOthers,
				Services: []string{"dr"},
				Remedy:   "stop the program that added it, then: ip address del 192.0.2.100/32 dev lo and haldir realserver apply",
			},
		},
		{
			name: "a VIP that is not wanted",
			spoil: func(b bench) {
				b.putAddress("lo", "192.0.2.150/32", netif.Protocol)
			},
			want: Finding{Item: "address 192.0.2.150/32 on lo", Want: "absent", Got: byUs, Remedy: repair},
		},
		{
			name:  "a VIP on the interface",
			spoil: func(b bench) { b.putAddress("eth0", "192.0.2.100/24", untagged) },
			want: Finding{
				Item: "address 192.0.2.100/24 on eth0",
				Want: "absent",
				Got:  byOthers,
				Remedy: "this host answers ARP for the VIP instead of the director; " +
					"stop the program that added it, then: " +
					"sysctl -w net.ipv4.conf.eth0.promote_secondaries=1 && ip address del 192.0.2.100/24 dev eth0",
			},
		},
		{
			name:  "a VIP of a director that this host is not",
			spoil: func(b bench) { b.putAddress("eth0", "192.0.2.100/24", netif.Protocol) },
			want: Finding{
				Item:   "address 192.0.2.100/24 on eth0",
				Want:   "absent",
				Got:    byUs,
				Remedy: "this host answers ARP for an address that a director did not remove: run haldir cleanup",
			},
		},
		{
			name:  "a redirect that is gone",
			spoil: func(b bench) { b.redirects = nil },
			want: Finding{
				Item:     "redirect tcp 192.0.2.102:80 to port 8080",
				Want:     "in force",
				Got:      "absent",
				Remedy:   repair,
				Services: []string{"redirect"},
			},
		},
		{
			name: "a redirect that is not wanted",
			spoil: func(b bench) {
				unwanted := netif.Redirect{
					Protocol: "udp",
					Address:  netip.MustParseAddr("192.0.2.102"),
					Port:     1,
					To:       2,
				}
				b.redirects = append(b.redirects, unwanted)
			},
			want: Finding{Item: "redirect udp 192.0.2.102:1 to port 2", Want: "absent", Got: "in force", Remedy: repair},
		},
		{
			name:  "a silence that is gone",
			spoil: func(b bench) { b.silences = b.silences[1:] },
			want: Finding{
				Item:     "ARP silence about 192.0.2.100",
				Want:     "in force",
				Got:      "absent",
				Remedy:   repair,
				Services: []string{"dr"},
			},
		},
		{
			name:  "a clamp that is gone",
			spoil: func(b bench) { b.clamps = nil },
			want: Finding{
				Item:     "clamp of TCP segments for 192.0.2.101:80 to 1440",
				Want:     "in force",
				Got:      "absent",
				Remedy:   repair,
				Services: []string{"tun"},
			},
		},
		{
			name: "another machine with the same address",
			spoil: func(b bench) {
				b.claimants = map[netip.Addr][]string{serverIP: {"02:00:00:00:00:07"}}
			},
			want: Finding{
				Item:   "holders of 192.0.2.11 on eth0",
				Want:   "this host alone",
				Got:    "this host and 02:00:00:00:00:07",
				Remedy: "give the host with that MAC a different address: the director sends to the one that answers first",
			},
		},
		{
			name:  "something else beside the redirects",
			spoil: func(b bench) { b.strange = 2 },
			want: Finding{
				Item:   "nftables table inet haldir_realserver",
				Want:   "only redirects",
				Got:    "2 other objects in it",
				Remedy: repair,
			},
		},
		{
			name:  "no default route",
			spoil: func(b bench) { b.routes = nil },
			want:  Finding{Item: replies, Want: via, Got: "none", Remedy: redirect, Services: []string{"nat"}},
		},
		{
			name: "a default route past the director",
			spoil: func(b bench) {
				b.routes = []netif.Route{route("192.0.2.1", "eth0", 0), route("192.0.2.100", "eth0", 100)}
			},
			want: Finding{Item: replies, Want: via, Got: "via 192.0.2.1 on eth0", Remedy: redirect, Services: []string{"nat"}},
		},
		{
			name: "one of two next hops past the director",
			spoil: func(b bench) {
				b.routes = []netif.Route{route("192.0.2.100", "eth0", 0), route("192.0.2.1", "eth1", 0)}
			},
			want: Finding{
				Item:     replies,
				Want:     via,
				Got:      "via 192.0.2.100 on eth0 and via 192.0.2.1 on eth1",
				Remedy:   redirect,
				Services: []string{"nat"},
			},
		},
		{
			name:  "a default route without a next hop",
			spoil: func(b bench) { b.routes = []netif.Route{route("", "ppp0", 0)} },
			want:  Finding{Item: replies, Want: via, Got: "on link ppp0", Remedy: redirect, Services: []string{"nat"}},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b, state := appliedBench(t)
			tt.spoil(b)
			findings, err := b.Verify(t.Context(), state)
			if err != nil {
				t.Fatal(err)
			}
			var bad []Finding
			for _, f := range findings {
				if !f.OK {
					bad = append(bad, f)
				}
			}
			if len(bad) > 1 && strings.Contains(tt.name, "is gone") {
				bad = bad[:1] // other sysctls are missing too
			}
			if d := cmp.Diff([]Finding{tt.want}, bad); d != "" {
				t.Errorf("faults (-want +got):\n%s", d)
			}
		})
	}
}

func TestVerifyAcceptsInterfaceWithoutARP(t *testing.T) {
	b, state := appliedBench(t)
	b.claimError = errors.New("no ARP here")
	want := Finding{
		Item: "holders of 192.0.2.11 on eth0",
		Want: "this host alone",
		Got:  "unknown: no ARP here",
		OK:   true,
	}
	findings, err := b.Verify(t.Context(), state)
	if err != nil || !hasFinding(findings, want) {
		t.Errorf("findings %+v (%v), want among them %+v", findings, err, want)
	}
}

func TestVerifyIgnoresRoutesOfOtherFamily(t *testing.T) {
	b, state := appliedBench(t)
	ipv6Route := netif.Route{Gateway: netip.MustParseAddr("2001:db8::1"), Interface: "eth0"}
	b.routes = slices.Insert(b.routes, 0, ipv6Route)
	findings, err := b.Verify(t.Context(), state)
	if err != nil {
		t.Fatal(err)
	}
	last := findings[len(findings)-1]
	if !last.OK || last.Got != "via 192.0.2.100 on eth0" {
		t.Errorf("the reply's finding = %+v, want OK by the IPv4 route", last)
	}
}

// unreadable is a kernel that cannot list addresses.
type unreadable struct{ *fake }

var errUnreadable = errors.New("netlink is not there")

func (unreadable) ReadAddresses(context.Context) ([]netif.PresentAddress, error) {
	return nil, errUnreadable
}

func TestVerifyReturnsReadError(t *testing.T) {
	b, state := appliedBench(t)
	b.Kernel = unreadable{b.fake}
	findings, err := b.Verify(t.Context(), state)
	if !errors.Is(err, errUnreadable) || findings != nil {
		t.Errorf("findings %v, error %v; want none, %v", findings, err, errUnreadable)
	}
}

func TestVerifyAcceptsVIPOfLocalDirector(t *testing.T) {
	b, state := appliedBench(t)
	state.Directs = true
	b.putAddress("eth0", "192.0.2.100/24", netif.Protocol)
	findings, err := b.Verify(t.Context(), state)
	if err != nil {
		t.Fatal(err)
	}
	want := Finding{
		Item: "address 192.0.2.100/24 on eth0",
		Want: "absent, or present, held by the director of this host",
		Got:  "present, held by the director of this host",
		OK:   true,
	}
	if !hasFinding(findings, want) {
		t.Errorf("findings %+v, want among them %+v", findings, want)
	}
}

func TestVerifyReadsTunnels(t *testing.T) {
	b := newBench(t)
	state := desired(t,
		tunnelled("web", "192.0.2.100:80", "gue", 6080),
		tunnelled("dns", "192.0.2.101:53", "gre", noPort),
		over6(tunnelled("six", "[2001:db8::100]:80", "gue", 6080)))
	if err := b.Apply(t.Context(), state); err != nil {
		t.Fatal(err)
	}
	b.ports = b.ports[1:]
	gre := b.links["gre0"]
	six := b.links["ip6tnl0"]
	gre.Up = false
	six.MTU = 1280
	six.Inside = protocolIPv4
	b.links["gre0"] = gre
	b.links["ip6tnl0"] = six
	got, err := b.Verify(t.Context(), state)
	if err != nil {
		t.Fatal(err)
	}
	got = slices.DeleteFunc(got, func(f Finding) bool { return f.OK })
	const repair = "haldir realserver apply"
	want := []Finding{
		{Item: "GUE at UDP 0.0.0.0:6080", Want: "received", Got: "not received", Remedy: repair, Services: []string{"web"}},
		{Item: "interface gre0", Want: "up", Got: "down", Remedy: "ip link set gre0 up", Services: []string{"dns"}},
		{Item: "MTU of interface ip6tnl0", Want: "1448", Got: "1280", Remedy: repair, Services: []string{"six"}},
		{
			Item:     "contents of interface ip6tnl0",
			Want:     "IPv4 and IPv6",
			Got:      "IPv4",
			Remedy:   repair,
			Services: []string{"six"},
		},
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("faults (-want +got):\n%s", d)
	}
}
