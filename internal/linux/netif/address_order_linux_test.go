package netif

import (
	"net"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

func TestKernelOwnAddressStaysTheSource(t *testing.T) {
	for _, promotes := range []string{"0", "1"} {
		t.Run("promote_secondaries="+promotes, func(t *testing.T) {
			link, _ := newVeth(t, "eth0", "eth0p")
			must(t, WriteSysctl("net/ipv4/conf/all/promote_secondaries", "0"))
			must(t, WriteSysctl("net/ipv4/conf/eth0/promote_secondaries", promotes))
			own := ownAddress.Prefix.String()
			a := NewAddresses()
			addForeign(t, link, own)
			reconcileWith(t, a, firstVIP, secondVIP)
			before := kernelPrefixes(t, link)

			must(t, netlink.AddrDel(link, &netlink.Addr{IPNet: ipNet(own)}))
			reconcileWith(t, a, firstVIP, secondVIP)
			addForeign(t, link, own)
			gateway := net.ParseIP("192.0.2.1")
			for to, source := range map[string]string{
				"10.0.0.0/24": "", "10.0.1.0/24": "192.0.2.100", "10.0.2.0/24": "192.0.2.101", "10.0.3.0/24": "192.0.2.2",
			} {
				must(t, netlink.RouteAdd(&netlink.Route{Dst: ipNet(to), Gw: gateway, Src: net.ParseIP(source)}))
			}
			must(t, reconcileWith(t, a, firstVIP, secondVIP).OrderErr)

			for to, want := range map[string]string{
				"192.0.2.11": "192.0.2.2",
				"10.0.0.1":   "192.0.2.2",
				"10.0.1.1":   "192.0.2.100", // the kernel would have deleted these routes with their source
				"10.0.2.1":   "192.0.2.101",
				"10.0.3.1":   "192.0.2.2",
			} {
				routes, err := netlink.RouteGet(net.ParseIP(to))
				if err != nil || routes[0].Src.String() != want {
					t.Errorf("the route to %s is %v (%v), want the source %s", to, routes, err, want)
				}
			}
			if after := kernelPrefixes(t, link); !slices.Equal(after, before) {
				t.Errorf("addresses %v, want %v", after, before)
			}
			if again := reconcileWith(t, a, firstVIP, secondVIP); len(again.Reordered) > 0 {
				t.Errorf("%v moved again", again.Reordered)
			}
		})
	}
}

func TestKernelOwnAddressStaysTheSourceOfMulticast(t *testing.T) {
	for name, prefixes := range map[string][]string{
		"single":          {"192.0.2.100/32"},
		"neighbours":      {"192.0.2.100/32", "192.0.2.101/32", "192.0.2.3/32"},
		"another network": {"198.51.100.1/24", "198.51.100.2/24"},
		"mixed":           {"192.0.2.100/24", "192.0.2.101/32", "198.51.100.1/31"},
	} {
		t.Run(name, func(t *testing.T) {
			link, _ := newVeth(t, "eth0", "eth0p")
			vips := slicesx.Map(prefixes, func(p string) Address { return address("eth0", p) })
			own := ownAddress.Prefix.String()
			a := NewAddresses()
			a.Senders = []string{"eth0"}
			addForeign(t, link, own)
			reconcileWith(t, a, vips...)
			before := kernelPrefixes(t, link)

			must(t, netlink.AddrDel(link, &netlink.Addr{IPNet: ipNet(own)}))
			reconcileWith(t, a, vips...)
			addForeign(t, link, own)
			fromVIP := &netlink.Route{Dst: ipNet("10.0.0.0/24"), Gw: net.ParseIP("192.0.2.1"), Src: ipNet(prefixes[0]).IP}
			must(t, netlink.RouteAdd(fromVIP))
			must(t, reconcileWith(t, a, vips...).OrderErr)

			routes, err := netlink.RouteGetWithOptions(net.ParseIP("224.0.0.18"), &netlink.RouteGetOptions{Oif: "eth0"})
			if err != nil || routes[0].Src.String() != "192.0.2.2" {
				t.Errorf("the route of multicast is %v (%v), want the source 192.0.2.2", routes, err)
			}
			must(t, netlink.RouteDel(fromVIP)) // it exists only if its source was never gone
			if after := kernelPrefixes(t, link); !slices.Equal(after, before) {
				t.Errorf("addresses %v, want %v", after, before)
			}
			if again := reconcileWith(t, a, vips...); len(again.Reordered) > 0 {
				t.Errorf("%v moved again", again.Reordered)
			}
		})
	}
}

func TestKernelSourceInAnotherNetworkStays(t *testing.T) {
	for name, c := range map[string]struct{ ours, foreign []string }{
		"two of ours":     {ours: []string{"198.51.100.1/24", "198.51.100.2/24"}},
		"three of ours":   {ours: []string{"198.51.100.1/24", "198.51.100.2/24", "198.51.100.3/24"}},
		"another program": {ours: []string{"198.51.100.1/24"}, foreign: []string{"198.51.100.2/24"}},
	} {
		t.Run(name, func(t *testing.T) {
			link, _ := newVeth(t, "eth0", "eth0p")
			vips := slicesx.Map(c.ours, func(p string) Address { return address("eth0", p) })
			a := NewAddresses()
			a.Senders = []string{"eth0"}
			reconcileWith(t, a, vips...)
			for _, prefix := range c.foreign {
				addForeign(t, link, prefix)
			}
			addForeign(t, link, ownAddress.Prefix.String())
			must(t, reconcileWith(t, a, vips...).OrderErr)

			routes, err := netlink.RouteGet(net.ParseIP("198.51.100.99"))
			if err != nil || routes[0].Src.String() != "198.51.100.1" {
				t.Errorf("the route is %v (%v), want the source 198.51.100.1", routes, err)
			}
		})
	}
}

func TestKernelOrderStaysIfAMoveWouldNotHelp(t *testing.T) {
	for name, c := range map[string]struct{ scope, foreign string }{
		"only virtual addresses":    {"global", "192.0.2.200/32"},
		"only a link-local address": {"global", "fe80::2/64"},
		"a narrow scope":            {"link", "192.0.2.2/24"},
	} {
		t.Run(name, func(t *testing.T) {
			link, _ := newVeth(t, "eth0", "eth0p")
			vip := address("eth0", "192.0.2.100/32")
			a := NewAddresses()
			a.Senders = []string{"eth0"}
			a.Attributes = map[Address]Attributes{vip: {Scope: c.scope}}
			reconcileWith(t, a, vip)
			addForeign(t, link, c.foreign)
			if moved := reconcileWith(t, a, vip).Reordered; len(moved) > 0 {
				t.Errorf("%v moved", moved)
			}
		})
	}
}

// A gateway masquerades to the first address of its uplink, so one that's added to reach a modem has to stay behind.
func TestKernelOrderStaysWhereTheHostSendsNoMulticast(t *testing.T) {
	link, _ := newVeth(t, "wan", "wanp")
	vip := address("wan", "198.51.100.10/32")
	a := NewAddresses()
	a.Senders = []string{"eth0"}
	reconcileWith(t, a, vip)
	addForeign(t, link, "192.168.100.2/24")
	reconcileWith(t, a, vip)

	routes, err := netlink.RouteGetWithOptions(net.ParseIP("203.0.113.1"), &netlink.RouteGetOptions{Oif: "wan"})
	if err != nil || routes[0].Src.String() != "198.51.100.10" {
		t.Errorf("the route is %v (%v), want the source 198.51.100.10", routes, err)
	}
}
