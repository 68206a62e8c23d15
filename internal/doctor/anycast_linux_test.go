package doctor

import (
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
)

// offerer returns a healthy node with an [[anycast]] block on an interface, and a running daemon.
func offerer(t *testing.T, ifname string) *ward {
	w := director(t, "dr")
	w.cable("any0")
	w.status.Routers = nil
	w.cfg = load(t, "d1", "[[anycast]]\nname = 'edge'\naddresses = ['203.0.113.10']\ninterface = '"+ifname+"'\n")
	return w
}

var anycastFaults = []fault{
	{"a node that offers its address", offerer, "eth0", func(w *ward) { w.hold(netip.MustParsePrefix("203.0.113.10/32")) }, nil, "", ""},
	{
		"an interface that is down", offerer, "any0", func(w *ward) { w.link("any0", netlink.LinkSetDown) },
		[]string{"anycast-interface"}, "anycast edge is on any0, which does not work", "without UP",
	},
	{
		"a dummy that is missing", offerer, "haldir0", func(*ward) {},
		[]string{"anycast-interface"}, "anycast edge is on haldir0, which does not work", "does not show haldir0",
	},
	{
		"an address that another program added", offerer, "any0", func(w *ward) { w.address("any0", "203.0.113.10/32") },
		[]string{"anycast-stuck"}, "203.0.113.10 is on any0, but haldir did not add it", "",
	},
}

func TestFaultsOfAnycastAreFound(t *testing.T) {
	native(t)
	playAll(t, anycastFaults)
}
