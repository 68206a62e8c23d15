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

// proxyOfferer returns a node with a routing daemon, and a tracked server that listens at an address.
func proxyOfferer(t *testing.T, at string) *ward {
	w := offerer(t, "eth0")
	w.cfg = load(t, "d1", "[[anycast]]\nname = 'edge'\naddresses = ['203.0.113.10', '2001:db8:a::10']\ninterface = 'eth0'\ntrack = [{ check = { port = 80 } }]\n")
	w.listen(":179")
	w.listen(at)
	return w
}

var anycastFaults = []fault{
	{
		"a node that offers its address", offerer, "eth0",
		func(w *ward) { w.hold(netip.MustParsePrefix("203.0.113.10/32")) },
		nil, "", "",
	},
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
	{
		"the address of the host", offerer, "any0", func(w *ward) { w.address("eth0", "203.0.113.10/24") },
		[]string{"anycast-stuck"}, "203.0.113.10 is this host's own address on eth0", "",
	},
	{"a server in both families", proxyOfferer, ":80", func(*ward) {}, nil, "", ""},
	{
		"a server without IPv6", proxyOfferer, "0.0.0.0:80", func(*ward) {},
		[]string{"not-listening"},
		"nothing listens on tcp [2001:db8:a::10]:80, but tracker tcp 127.0.0.1:80 checks that port", "0.0.0.0",
	},
	{
		"a server only on loopback", proxyOfferer, "127.0.0.1:80",
		func(w *ward) { w.hold(netip.MustParsePrefix("203.0.113.10/32")) },
		[]string{"not-listening"},
		"nothing listens on tcp 203.0.113.10:80, but tracker tcp 127.0.0.1:80 checks that port", "127.0.0.1",
	},
}

func TestFaultsOfAnycastAreFound(t *testing.T) {
	native(t)
	playAll(t, anycastFaults)
}
