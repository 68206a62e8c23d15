package clientwatch

import (
	"net"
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
	// elsewhere is where the other node has seen clients.
	elsewhere []netip.AddrPort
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

// result is the tracked port's state in the status.
type result string

const (
	serves    result = "open"
	doubted   result = "in doubt"
	warned    result = "a warning"
	notServed result = "closed"
)

// want inspects the host until the firewall test is conclusive and confirmed, and compares the result.
func (g *gateway) want(when string, want result) Inspection {
	g.Helper()
	var found Inspection
	inspect := func() bool {
		g.now = g.now.Add(time.Hour)
		peers := FromPeers{Reached: g.elsewhere}
		g.node.Do(g, func() { found = g.inspector.Inspect(g.Context(), g.now, g.config, peers) })
		return !found.Ports["edge"].Incomplete
	}
	testenv.Await(g, "the links to come up", inspect)
	inspect()
	got := map[doctor.ClientPortState]result{
		doctor.Open: serves, doctor.Doubtful: doubted, doctor.Closed: notServed,
	}[found.ClientPorts[0].State]
	if len(found.Mistakes) > 0 {
		got = warned
	}
	if got != want {
		g.Errorf("%s: got %s, want %s: %+v", when, got, want, found.ClientPorts)
	}
	return found
}

func TestPortMayBeClosedOnTheVIPThatClientsDoNotUse(t *testing.T) {
	g := newGateway(t, false)
	g.openOnly("iifname eth0 accept")
	g.want("before the first client", warned)
	hangUp := g.connect(g.client, publicVIP)
	g.want("with a client", serves)
	hangUp()
	if got := g.want("hours later", serves).Ports["edge"].Reached; !slices.Equal(got, []string{publicVIP}) {
		t.Errorf("the other node is told of clients at %q", got)
	}
}

func TestInnerClientsDoNotProveThatThePublicVIPMayBeClosed(t *testing.T) {
	g := newGateway(t, false)
	g.openOnly("iifname eth1 accept")
	t.Cleanup(g.connect(g.inside, gatewayVIP))
	g.want("with an inner client", doubted)
}

func TestOtherNodesClientsCount(t *testing.T) {
	for rule, want := range map[string]result{"iifname eth0 accept": serves, "iifname eth1 accept": warned} {
		g := newGateway(t, false)
		g.elsewhere = []netip.AddrPort{netip.MustParseAddrPort(publicVIP)}
		g.openOnly(rule)
		g.want(rule, want)
	}
}

func TestPortMustStayOpenOnAVIPThatHadClients(t *testing.T) {
	g := newGateway(t, false)
	g.openOnly("accept")
	t.Cleanup(g.connect(g.client, publicVIP))
	t.Cleanup(g.connect(g.inside, gatewayVIP))
	g.want("while it's open everywhere", serves)
	g.openOnly("iifname eth1 accept")
	g.want("after the change", warned)
}

func TestClientsOfAnAlsoAddressDoNotExcuseAClosedVIP(t *testing.T) {
	g := newGateway(t, true)
	g.openOnly("iifname eth1 accept")
	t.Cleanup(g.connect(g.inside, gatewayVIP))
	g.want("with an inner client", warned)
}

func TestClientsDoNotExcuseAClosedVIPOnTheirOwnInterface(t *testing.T) {
	g := newGateway(t, false)
	g.node.Do(t, func() { testenv.Must(t, testenv.SetUp("eth0", "192.0.2.101/24")) })
	g.config.VRRP[0].Addresses = append(g.config.VRRP[0].Addresses, netip.MustParsePrefix("192.0.2.101/24"))
	g.openOnly("ip daddr 192.0.2.100 accept")
	t.Cleanup(g.connect(g.client, publicVIP))
	g.want("with a client", warned)
}

func TestRedirectIsTestedAsSoonAsItAppears(t *testing.T) {
	g := newGateway(t, false)
	g.config.VRRP[0].Track[0].Check.Port = 8080
	testenv.Must(t, g.listeners[80].Close())
	g.node.Do(t, func() {
		var err error
		g.listeners[80], err = net.Listen("tcp", ":8080")
		testenv.Must(t, err)
	})
	defer g.listeners[80].Close()
	g.openOnly("ct status dnat accept")
	g.want("without the redirect", notServed)
	g.openOnly("ct status dnat accept; }; " +
		"chain n { type nat hook prerouting priority -100; tcp dport 80 redirect to :8080")
	g.want("with it", serves)
	g.connect(g.client, publicVIP)()
}
