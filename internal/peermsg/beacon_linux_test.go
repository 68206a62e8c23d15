package peermsg

import (
	"net"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestBeaconMakesTheKernelAskOnlyForAGatewayThatMayAnswer(t *testing.T) {
	gateway := net.IPv4(192, 0, 2, 1).To4()
	tests := map[string]struct {
		carrier       bool
		before, after int // the state of the neighbour entry
	}{
		"unknown gateway": {true, netlink.NUD_NONE, netlink.NUD_INCOMPLETE},
		"dead gateway":    {true, netlink.NUD_FAILED, netlink.NUD_FAILED},
		"no carrier":      {false, netlink.NUD_NONE, netlink.NUD_NONE},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			host := testenv.NewNetns(t)
			network := testenv.NewNetns(t)
			host.Connect(t, "eth0", network)
			network.Do(t, func() {
				must(t, testenv.SetUp("eth0"))
				if !test.carrier {
					farEnd := &netlink.Device{Name: "eth0"}
					must(t, netlink.LinkSetDown(farEnd))
				}
			})
			host.Do(t, func() {
				must(t, testenv.SetUp("eth0", "192.0.2.11/24"))
				testenv.Await(t, "the state of the link", func() bool {
					// Until the kernel has looked at the carrier, the state is unknown, and the flag is set.
					link, err := net.InterfaceByName("eth0")
					flagged := err == nil && link.Flags&net.FlagRunning != 0
					return flagged == test.carrier && testenv.Running("eth0") == test.carrier
				})
				eth0, err := net.InterfaceByName("eth0")
				testenv.Must(t, err)
				must(t, netlink.RouteAdd(&netlink.Route{LinkIndex: eth0.Index, Gw: gateway}))
				if test.before != netlink.NUD_NONE {
					must(t, netlink.NeighSet(&netlink.Neigh{LinkIndex: eth0.Index, IP: gateway, State: test.before}))
				}

				to := netip.MustParseAddr("192.0.2.12")
				beacon := pendingBeacon{Node: "lvs1", ifname: "eth0", to: to}
				must(t, beacon.send())

				neighbours, err := netlink.NeighList(eth0.Index, netlink.FAMILY_V4)
				must(t, err)
				state := netlink.NUD_NONE
				for _, n := range neighbours {
					if n.IP.Equal(gateway) {
						state = n.State
					}
				}
				if state != test.after {
					t.Errorf("the entry of the gateway has state %#x, want %#x", state, test.after)
				}
			})
		})
	}
}
