package ipvsbench

import (
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/firewalls"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

const (
	costPort    = 8101 // the firewall accepts it
	directorMAC = "02:00:00:00:00:02"
	// absentMAC belongs to no interface, so the kernel discards its frames at the least cost.
	absentMAC = "02:00:00:00:00:99"
)

// addressPlan has the beginnings of the addresses in each network of one family.
type addressPlan struct{ outer, inner, clients, length string }

var (
	plan4 = addressPlan{outer: "192.0.2.", inner: "10.1.0.", clients: "198.51.100.", length: "/24"}
	plan6 = addressPlan{outer: "2001:db8::", inner: "2001:db8:1::", clients: "2001:db8:2::", length: "/64"}
)

func (p addressPlan) withLength(network, host string) string { return network + host + p.length }

// costScene is a row of BenchmarkPacketCost.
type costScene struct {
	addressPlan
	name      string
	mode      forwarding.Mode
	firewalld bool
}

func (c costScene) service() netip.AddrPort {
	return netip.AddrPortFrom(netip.MustParseAddr(c.outer+"100"), costPort)
}

func (c costScene) server() netip.AddrPort {
	network := c.outer
	if c.mode == forwarding.NAT {
		network = c.inner
	}
	return netip.AddrPortFrom(netip.MustParseAddr(network+"11"), costPort)
}

// costSite is a director whose two cables end in a namespace that discards all frames.
type costSite struct {
	*testing.B
	costScene
	director, outside *testenv.Netns
}

func newCostSite(b *testing.B, scene costScene) *costSite {
	testenv.IPVS(b)
	s := &costSite{B: b, costScene: scene, director: testenv.NewNetns(b), outside: testenv.NewNetns(b)}
	s.plug("eth0", s.outer)
	s.plug("eth1", s.inner)
	s.run("ip -batch -",
		"route add default via "+s.outer+"9",
		"address replace 10.1.0.2/24 dev eth1", // the connection sync uses IPv4
	)
	if s.mode == forwarding.NAT && s.service().Addr().Is6() {
		s.enable("net/ipv6/conf/all/forwarding")
	}
	if s.firewalld {
		const acceptReplies = "insert rule inet firewalld filter_FORWARD_ZONES iifname eth1 accept"
		s.run("nft -f -", firewalls.Firewalld.Rules, acceptReplies)
	}
	return s
}

// plug connects the director to a network, in which it knows a router and a server.
func (s *costSite) plug(ifname, network string) {
	s.director.Connect(s, ifname, s.outside)
	s.outside.Do(s, func() { testenv.Must(s, testenv.SetUp(ifname)) })
	s.run("ip -batch -",
		fmt.Sprintf("link set %s address %s up", ifname, directorMAC),
		fmt.Sprintf("address add %s dev %s", s.withLength(network, "2"), ifname),
		fmt.Sprintf("neighbour add %s lladdr %s dev %s", network+"9", absentMAC, ifname),
		fmt.Sprintf("neighbour add %s lladdr %s dev %s", network+"11", absentMAC, ifname),
	)
}

// run runs a command on the director, with some lines as its input.
func (s *costSite) run(command string, lines ...string) {
	words := strings.Fields(command)
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Stdin = strings.NewReader(strings.Join(lines, "\n") + "\n")
	s.director.Do(s, func() {
		if out, err := cmd.CombinedOutput(); err != nil {
			s.Errorf("%s: %v: %s", command, err, out)
		}
	})
}

// enable turns on a kernel parameter of the director.
func (s *costSite) enable(path string) {
	s.director.Do(s, func() { testenv.Must(s, netif.WriteSysctl(path, "1")) })
}
