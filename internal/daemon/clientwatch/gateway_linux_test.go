package clientwatch

import (
	"net/netip"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	configload "github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

const publicVIP, gatewayVIP = "192.0.2.100:80", "10.0.0.1:80"

// gateway is a master with a public VIP on eth0 and the inner network's gateway address on eth1. It tracks port 80.
type gateway struct {
	*database
	inside *testenv.Netns
	config *config.Config
	now    time.Time
}

// newGateway returns a gateway whose inner address is in the block's "also" setting, or else in "addresses".
func newGateway(t *testing.T, inAlso bool) *gateway {
	g := &gateway{database: newDatabase(t), inside: testenv.NewNetns(t), now: time.Now()}
	for port, listener := range g.listeners {
		if port != 80 {
			testenv.Must(t, listener.Close())
		}
	}
	g.node.Connect(t, "eth1", g.inside)
	g.inside.Do(t, func() { testenv.Must(t, testenv.SetUp("eth1", "10.0.0.50/24")) })
	g.node.Do(t, func() { testenv.Must(t, testenv.SetUp("eth1", "10.0.0.2/24", "10.0.0.1/24")) })
	g.node.Settle(t)
	addresses := `addresses = ["192.0.2.100/24", "10.0.0.1/24 dev eth1"]`
	if inAlso {
		addresses = `addresses = ["192.0.2.100/24"]` + "\n" + `also = ["10.0.0.1/24 dev eth1"]`
	}
	text := `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
priority = { lvs1 = 150, lvs2 = 100 }
track = [{ check = { port = 80 } }]
` + addresses
	var err error
	g.config, err = configload.Texts([]config.Text{{Name: "haldir.toml", Text: text}}, configload.Options{Node: "lvs1"})
	testenv.Must(t, err)
	return g
}

// openOnly replaces the firewall with one that only accepts what a rule does.
func (g *gateway) openOnly(rule string) {
	nft := testenv.Tool(g, "nft")
	g.node.Do(g, func() {
		testenv.Must(g, exec.Command(nft, "flush ruleset; table inet f { chain c { type filter hook input priority 0; "+
			"policy drop; ct state established accept; "+rule+"; }; }").Run())
	})
}

// want inspects the host until the firewall test has settled, and port 80 is either found open or has a warning. It
// fails the test unless that's the expected one.
func (g *gateway) want(when string, open bool) {
	g.Helper()
	var found Inspection
	var isOpen, warns bool
	testenv.Await(g, "a result "+when, func() bool {
		g.now = g.now.Add(time.Hour)
		g.node.Do(g, func() { found = g.inspector.Inspect(g.Context(), g.now, g.config) })
		isOpen = slices.ContainsFunc(found.ClientPorts, func(p doctor.ClientPort) bool { return p.State == doctor.Open })
		warns = len(found.Mistakes) > 0
		return isOpen || warns
	})
	if isOpen != open || warns == open {
		g.Errorf("%s: got %+v and the warnings %+v", when, found.ClientPorts, found.Mistakes)
	}
}

func TestPortMayBeClosedOnTheVIPThatClientsDoNotUse(t *testing.T) {
	g := newGateway(t, false)
	g.openOnly("iifname eth0 accept")
	g.want("before the first client", false)
	hangUp := g.connect(g.client, publicVIP)
	g.want("with a client", true)
	hangUp()
	g.want("hours later", true)
}

func TestPortMustStayOpenOnAVIPThatHadClients(t *testing.T) {
	g := newGateway(t, false)
	g.openOnly("accept")
	t.Cleanup(g.connect(g.client, publicVIP))
	t.Cleanup(g.connect(g.inside, gatewayVIP))
	g.want("while it's open everywhere", true)
	g.openOnly("iifname eth1 accept")
	g.want("after the change", false)
}

func TestClientsOfAnAlsoAddressDoNotExcuseAClosedVIP(t *testing.T) {
	g := newGateway(t, true)
	g.openOnly("iifname eth1 accept")
	t.Cleanup(g.connect(g.inside, gatewayVIP))
	g.inspector.usage.reached = map[netip.AddrPort]bool{netip.MustParseAddrPort(gatewayVIP): true} // however it's known
	g.want("with an inner client", false)
}

func TestClientsDoNotExcuseAClosedVIPOnTheirOwnInterface(t *testing.T) {
	g := newGateway(t, false)
	g.node.Do(t, func() { testenv.Must(t, testenv.SetUp("eth0", "192.0.2.101/24")) })
	g.config.VRRP[0].Addresses = append(g.config.VRRP[0].Addresses, netip.MustParsePrefix("192.0.2.101/24"))
	g.openOnly("ip daddr 192.0.2.100 accept")
	t.Cleanup(g.connect(g.client, publicVIP))
	g.want("with a client", false)
}
