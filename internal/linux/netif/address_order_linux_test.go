package netif

import (
	"net"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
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
