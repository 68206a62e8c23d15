package peermsg

import (
	"net"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestOnlyAFailedGatewayCutsARouteOff(t *testing.T) {
	host := testenv.NewNetns(t)
	far := testenv.NewNetns(t)
	host.Connect(t, "lan", far)
	far.Do(t, func() { testenv.Must(t, testenv.SetUp("lan")) })
	host.Do(t, func() {
		testenv.Must(t, testenv.SetUp("lan", "192.0.2.1/24"))
		testenv.Await(t, "carrier", func() bool { return testenv.Running("lan") })
		link, err := netlink.LinkByName("lan")
		testenv.Must(t, err)
		index := link.Attrs().Index
		states := map[string]int{"192.0.2.8": netlink.NUD_FAILED, "192.0.2.9": netlink.NUD_PERMANENT}
		for address, state := range states {
			entry := &netlink.Neigh{
				LinkIndex:    index,
				IP:           net.ParseIP(address),
				HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1},
				State:        state,
			}
			testenv.Must(t, netlink.NeighSet(entry))
		}
		for address, state := range states {
			route := netlink.Route{LinkIndex: index, Gw: net.ParseIP(address)}
			want := state == netlink.NUD_FAILED
			if got := gatewayUnreachable(route); got != want {
				t.Errorf("cut off = %v for a gateway in state %d", got, state)
			}
		}
	})
}
