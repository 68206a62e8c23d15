package doctor

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// anycastNode returns a healthy node with an [[anycast]] block on an interface, and a running daemon.
func anycastNode(t *testing.T, ifname string) *ward {
	w := director(t, "dr")
	w.addCable("any0")
	w.status.Routers = nil
	const block = `[[anycast]]
name = 'edge'
addresses = ['203.0.113.10']
interface = '%s'
`
	w.cfg = loadConfig(t, "d1", fmt.Sprintf(block, ifname))
	return w
}

// anycastProxy returns a node with a routing daemon, and a tracked server that listens at an address.
func anycastProxy(t *testing.T, at string) *ward {
	w := anycastNode(t, "eth0")
	w.cfg = loadConfig(t, "d1", `[[anycast]]
name = 'edge'
addresses = ['203.0.113.10', '2001:db8:a::10']
interface = 'eth0'
track = [{ check = { port = 80 } }]
`)
	w.listen(":179")
	w.listen(at)
	return w
}

var anycastFaults = []fault{
	{
		name: "a node that offers its address",
		host: anycastNode,
		mode: "eth0",
		make: func(w *ward) { w.holdVIPs(netip.MustParsePrefix("203.0.113.10/32")) },
		want: nil,
	},
	{
		name:     "an interface that is down",
		host:     anycastNode,
		mode:     "any0",
		make:     func(w *ward) { w.changeLink("any0", netlink.LinkSetDown) },
		want:     []string{"anycast-interface"},
		title:    "anycast edge is on any0, which does not work",
		evidence: "without UP",
	},
	{
		name:     "a dummy that is missing",
		host:     anycastNode,
		mode:     "haldir0",
		make:     func(*ward) {},
		want:     []string{"anycast-interface"},
		title:    "anycast edge is on haldir0, which does not work",
		evidence: "does not show haldir0",
	},
	{
		name:  "an address that another program added",
		host:  anycastNode,
		mode:  "any0",
		make:  func(w *ward) { w.addAddress("any0", "203.0.113.10/32") },
		want:  []string{"anycast-stuck"},
		title: "203.0.113.10 is on any0, but haldir did not add it",
	},
	{
		name:  "the address of the host",
		host:  anycastNode,
		mode:  "any0",
		make:  func(w *ward) { w.addAddress("eth0", "203.0.113.10/24") },
		want:  []string{"anycast-stuck"},
		title: "203.0.113.10 is this host's own address on eth0",
	},
	{
		name: "a server in both families",
		host: anycastProxy,
		mode: ":80",
		make: func(*ward) {},
		want: nil,
	},
	{
		name:     "a server without IPv6",
		host:     anycastProxy,
		mode:     "0.0.0.0:80",
		make:     func(*ward) {},
		want:     []string{"not-listening"},
		title:    "nothing listens on tcp [2001:db8:a::10]:80, but tracker tcp 127.0.0.1:80 checks that port",
		evidence: "0.0.0.0",
	},
	{
		name:     "a server only on loopback",
		host:     anycastProxy,
		mode:     "127.0.0.1:80",
		make:     func(w *ward) { w.holdVIPs(netip.MustParsePrefix("203.0.113.10/32")) },
		want:     []string{"not-listening"},
		title:    "nothing listens on tcp 203.0.113.10:80, but tracker tcp 127.0.0.1:80 checks that port",
		evidence: "127.0.0.1",
	},
}

func TestFaultsOfAnycastAreFound(t *testing.T) {
	testenv.HostOnly(t)
	playAll(t, anycastFaults)
}
