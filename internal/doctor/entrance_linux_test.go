package doctor

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/testutil/firewalls"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// outerText is a pair whose clients arrive on "outer". The real servers are on eth0.
const outerText = `
[[vrrp]]
name      = "edge"
interface = "%s"
router_id = 51
priority  = { d1 = 150, d2 = 100 }
addresses = ["192.0.2.100/24 dev eth0", "%s dev outer"]

[[service]]
name    = "web"
listen  = ["203.0.113.100:80"]
forward = "%s"
real    = [{ address = "192.0.2.11" }]
`

var outerWeb = netip.MustParseAddrPort("203.0.113.100:80")

// outerLayout describes a node that has no network of its own on the clients' interface.
type outerLayout struct {
	vip       string // with its prefix length
	own       string // an address of the node's own on that interface, if any
	master    bool
	gateway   bool // the default route leads through that interface
	policy    bool // only the VIP's replies leave through that interface, by a routing rule
	heartbeat bool // VRRP runs on a link that's too small for a test
	serves    bool // the node is also a real server, so it has the VIP on lo
}

var (
	outerBackup = outerLayout{vip: "203.0.113.100/24"}
	outerMaster = outerLayout{vip: "203.0.113.100/24", master: true}

	// The first group can be tested on the clients' interface, and the second needs a stand-in.
	testableLayouts = map[string]outerLayout{
		"a master with only the VIP":  outerMaster,
		"a master with a /32":         {vip: "203.0.113.100/24", own: "203.0.113.2/32", master: true},
		"a master whose VIP is a /32": {vip: "203.0.113.100/32", master: true, gateway: true},
		"a master on a /29":           {vip: "203.0.113.100/29", master: true, gateway: true},
		"a backup with a routed /32":  {vip: "203.0.113.100/32", own: "203.0.113.2/32", gateway: true},
		"a master with a rule":        {vip: "203.0.113.100/32", master: true, policy: true},
	}
	standInLayouts = map[string]outerLayout{
		"a backup without an address": outerBackup,
		"a backup with a /32":         {vip: "203.0.113.100/24", own: "203.0.113.2/32"},
		"a master without a route":    {vip: "203.0.113.100/32", master: true},
		"a backup with a heartbeat":   {vip: "203.0.113.100/24", heartbeat: true},
	}
)

func (l outerLayout) host(t *testing.T, mode string) *ward {
	w := director(t, mode)
	w.sysctl("net/ipv4/conf/all/rp_filter", "1") // so that the kernel rejects a client that it has no route to
	w.addCable("outer")
	if l.own != "" {
		w.addAddress("outer", l.own)
	}
	if l.master {
		w.addAddress("outer", l.vip)
	}
	if l.serves {
		w.addAddress("lo", outerWeb.Addr().String()+"/32")
	}
	if l.gateway || l.policy {
		w.changeLink("outer", func(link netlink.Link) error {
			route := netlink.Route{LinkIndex: link.Attrs().Index, Gw: net.IPv4(203, 0, 113, 1)}
			route.SetFlag(netlink.FLAG_ONLINK)
			if l.policy {
				rule := netlink.NewRule()
				rule.Src, rule.Table = netlink.NewIPNet(outerWeb.Addr().AsSlice()), 100
				route.Table = rule.Table
				if err := netlink.RuleAdd(rule); err != nil {
					return err
				}
			}
			return netlink.RouteReplace(&route)
		})
	}
	adverts := "eth0"
	if l.heartbeat {
		adverts = "beat"
		w.addCable(adverts, "10.9.9.1/31")
	}
	w.cfg = loadConfig(t, "d1", fmt.Sprintf(outerText, adverts, l.vip, mode))
	return w
}

func TestFirewallGetsWhatItNeedsWithoutANetworkOnTheClientsInterface(t *testing.T) {
	testenv.HostOnly(t)
	walls := map[string]firewalls.Firewall{"ufw": firewalls.UFW, "firewalld": firewalls.Firewalld}
	for _, layouts := range []map[string]outerLayout{testableLayouts, standInLayouts} {
		for name, layout := range layouts {
			for program, wall := range walls {
				t.Run(name+" behind "+program, func(t *testing.T) {
					t.Parallel()
					w := layout.host(t, "nat")
					installed(wall)(w)
					if !w.inspect().NeedsConntrack {
						t.Error("NAT doesn't get connection tracking")
					}
					w.cfg.Services[0].Forward = "dr"
					if found := w.inspect(); !found.Exempt[outerWeb] || !found.ExemptTooBig[outerWeb.Addr()] {
						t.Errorf("DR gets the exemptions %v and %v, want both", found.Exempt, found.ExemptTooBig)
					}
				})
			}
		}
	}
}

// A stand-in must neither raise a false alarm nor vouch for the clients' interface.
func TestPortIsOnlyJudgedByRulesThatApplyToItsClients(t *testing.T) {
	testenv.HostOnly(t)
	tests := map[string]struct {
		rule              string
		testable, standIn ClientPortState
	}{
		"open for the clients only":   {"iifname outer " + letWeb, Open, Doubtful},
		"closed for the clients only": {"iifname != outer " + letWeb, Closed, Doubtful},
		"closed everywhere":           {"iif lo accept\n", Closed, Closed},
		"open by the strong host rule": {
			"fib daddr . iif type != local drop\nfib saddr . iif oif != outer drop\n" + letWeb, Open, Doubtful,
		},
	}
	for name, c := range tests {
		check := func(layouts map[string]outerLayout, want ClientPortState) {
			for host, layout := range layouts {
				t.Run(name+" on "+host, func(t *testing.T) {
					t.Parallel()
					w := layout.host(t, "dr")
					w.nft(dropInputExcept(c.rule))
					found, want := w.inspect(), want
					if _, standsIn := standInLayouts[host]; standsIn && layout.master {
						want = Doubtful
					}
					if outage := len(found.ClientPorts) > 0; outage != (want == Closed && layout.master) {
						t.Errorf("the blocked listeners are %+v, want state %d", found.ClientPorts, want)
					}
					ports := found.Ports["edge"]
					open, closed := len(ports.Open) > 0, len(ports.Closed) > 0
					if open != (want == Open) || closed != (want == Closed) || ports.Incomplete != (want == Doubtful) {
						t.Errorf("got %+v, want state %d", ports, want)
					}
				})
			}
		}
		check(testableLayouts, c.testable)
		check(standInLayouts, c.standIn)
	}
}

func TestRemedyNamesTheClientsInterfaceAndNotItsStandIn(t *testing.T) {
	testenv.HostOnly(t)
	w := outerBackup.host(t, "dr")
	w.loadRules(firewalls.UFW.Rules, firewalls.UFW.Loader[0], firewalls.UFW.Loader[1:]...) // port 80 is closed
	blocked := ForecastListeners(w.clientPortInput()).Blocked
	if len(blocked) != 1 || !strings.HasPrefix(blocked[0].Remedy.String(), "ufw allow in on outer ") {
		t.Errorf("got %+v, want a rule for the interface outer", blocked)
	}
}

func TestReloadIsJudgedWithoutANetworkOnTheClientsInterface(t *testing.T) {
	testenv.HostOnly(t)
	for name, layout := range map[string]outerLayout{"master": outerMaster, "backup": outerBackup} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := layout.host(t, "snat")
			w.nft(chain("forward", "drop", ""))
			if got := ForecastListeners(w.clientPortInput()); len(got.Blocked) != 1 {
				t.Errorf("got %+v, want the listener blocked", got)
			}
		})
	}
}

func TestSkippedTestsAreNotTakenForPassed(t *testing.T) {
	testenv.HostOnly(t)
	tests := map[string]func(*ward) Input{
		"no address at all": func(w *ward) Input {
			w.removeAddress("eth0", "192.0.2.2/24")
			in := w.clientPortInput()
			in.Segment = &facts.Segment{} // as after tests for other listeners
			return in
		},
		"a stand-in that shows no need": func(w *ward) Input {
			w.loadRules("flush ruleset", "nft", "-f", "-")
			w.nft(dropInputExcept("iifname eth0 accept\n" + dropInvalid + letWeb))
			return w.clientPortInput()
		},
		"legacy iptables": func(w *ward) Input {
			return Input{Config: w.cfg, Host: &facts.Host{Firewall: firewall.Tables{Legacy: []string{"ip filter"}}}}
		},
		"no traces": func(w *ward) Input {
			in := w.clientPortInput()
			in.Segment = &facts.Segment{Untraced: "open /dev/net/tun: no such file"}
			return in
		},
	}
	for name, input := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := outerBackup.host(t, "nat")
			installed(firewalls.UFW)(w)
			in := input(w)
			found := Inspect(in)
			if found.Exempt != nil {
				t.Errorf("the exemptions are %v, want them undecided", found.Exempt)
			}
			if ports := found.Ports["edge"]; !ports.MayNeedConntrack || !ports.Incomplete {
				t.Errorf("got %+v, want doubts about the port and about tracking", ports)
			}
			if got := ForecastListeners(in); len(got.Untested) != 1 {
				t.Errorf("got %+v, want the listener untested", got)
			}
		})
	}

	w := outerMaster.host(t, "nat")
	w.nft(dropInputExcept(letWeb))
	in := w.clientPortInput()
	if found := Inspect(in); found.Exempt == nil || found.Ports["edge"].MayNeedConntrack {
		t.Errorf("after a complete test, got %+v", found)
	}
	if got := ForecastListeners(in); len(got.Untested) > 0 {
		t.Errorf("after a complete test, got %+v", got)
	}
}

// withNAT adds a NAT service on port 81 of a VIP to the DR service on the interface "outer", and a forward chain that
// only accepts established connections and what the rules allow.
func withNAT(w *ward, vip, rules string) {
	const natService = `[[service]]
name = "nat"
listen = ["%s:81"]
forward = "nat"
real = [{ address = "192.0.2.11" }]
`
	w.cfg = loadConfig(w.t, "d1", fmt.Sprintf(outerText+natService, "eth0", outerBackup.vip, "dr", vip))
	w.sysctl("net/ipv4/conf/eth0/forwarding", "1")
	w.nft("table inet g { chain c { type filter hook forward priority 0; policy drop; " + rules +
		"ct state established accept; }; }")
}

func TestInconclusiveDRServiceDoesNotKeepTrackingFromNAT(t *testing.T) {
	testenv.HostOnly(t)
	for _, match := range []string{"iifname outer ", "ip saddr 198.51.100.0/24 "} {
		for _, layout := range []outerLayout{outerBackup, outerMaster} {
			w := layout.host(t, "dr")
			withNAT(w, "192.0.2.100", "")
			w.nft(dropInputExcept("ct state established accept\ntcp dport 81 accept\n" + match + letWeb))
			if !w.inspect().NeedsConntrack {
				t.Errorf("with %q on %+v, NAT doesn't get connection tracking", match, layout)
			}
		}
	}
}

func TestLaterDRPacketsOnAStandInDoNotKeepTrackingFromNAT(t *testing.T) {
	testenv.HostOnly(t)
	w := outerBackup.host(t, "dr")
	withNAT(w, "192.0.2.100", "")
	w.nft(dropInputExcept("iifname outer accept\nct state established accept\ntcp dport { 80, 81 } ct state new accept\n"))
	if !w.inspect().NeedsConntrack {
		t.Error("NAT doesn't get connection tracking")
	}
}

func TestForecastSaysWhichDropsConntrackWouldEnd(t *testing.T) {
	testenv.HostOnly(t)
	onlyUntracked := map[string]bool{"tcp dport 81 accept\n": true, "tcp dport 81 ct state new accept\n": true, "": false}
	for input, want := range onlyUntracked {
		w := outerMaster.host(t, "dr")
		withNAT(w, "192.0.2.100", "")
		w.nft(dropInputExcept("ct state established accept\n" + input + letWeb))
		in := w.clientPortInput()
		in.Segment.Untraced = "one packet wasn't sent"
		got := ForecastListeners(in)
		if !got.Partial || len(got.Blocked) != 1 || got.Blocked[0].OnlyUntracked != want {
			t.Errorf("with %q, got %+v, want one obstacle with OnlyUntracked = %v", input, got, want)
		}
	}
}

// Here NAT works without tracking, which would make the firewall drop the later packets of every DR connection.
func TestStandInAloneDoesNotPutADRServiceAtRisk(t *testing.T) {
	testenv.HostOnly(t)
	w := outerBackup.host(t, "dr")
	withNAT(w, "203.0.113.100", "oifname outer accept; ")
	w.nft(dropInputExcept("ct state established accept\niifname outer tcp dport { 80, 81 } ct state new accept\n"))
	if w.inspect().NeedsConntrack {
		t.Error("connection tracking is turned on")
	}
}

// Otherwise the master would report an outage, because the port seems to be open on the backup only.
func TestNodesWithTheSameFirewallReportTheSamePorts(t *testing.T) {
	testenv.HostOnly(t)
	for name, layout := range map[string]outerLayout{"master": outerMaster, "backup": outerBackup} {
		w := layout.host(t, "dr")
		proxy("iifname eth0 "+letWeb, "0.0.0.0:80")(w)
		w.cfg = loadConfig(t, "d1", strings.Replace(trackerText, "2001:db8::100/64", layout.vip+" dev outer", 1))
		if got := w.inspect().Ports["edge"]; !slices.Equal(got.Open, []string{"80/tcp"}) || len(got.Closed) > 0 {
			t.Errorf("the %s reports %+v, want port 80 open", name, got)
		}
	}
}

func TestUDPServerIsStillTriedIfAnotherVIPIsInDoubt(t *testing.T) {
	testenv.HostOnly(t)
	w := outerBackup.host(t, "dr")
	w.addAddress("eth0", "192.0.2.100/24")
	w.nft(dropInputExcept("udp dport 53 accept\n"))
	w.cfg = loadConfig(t, "d1", strings.NewReplacer("2001:db8::100/64", outerBackup.vip+" dev outer",
		"port = 80", "type = 'dns', port = 53, name = 'example.com'").Replace(trackerText))
	w.do(func() error {
		server, err := net.ListenPacket("udp4", ":53")
		if err == nil {
			t.Cleanup(func() { server.Close() })
		}
		return err
	})
	got := w.inspect().ClientPorts
	if len(got) != 1 || got[0].Untested != netip.MustParseAddrPort("192.0.2.100:53") || !got[0].FirewallUnclear {
		t.Errorf("got %+v, want the open VIP to be tried and the doubt to stay", got)
	}
}

func TestARPIsNotTestedOnAnInterfaceWithoutIt(t *testing.T) {
	testenv.HostOnly(t)
	w := outerMaster.host(t, "dr")
	w.changeLink("outer", netlink.LinkSetARPOff)
	w.nft(dropInputExcept(letDirectors + letWeb))
	for _, f := range w.examine() {
		if f.IsOfFirewall() {
			t.Errorf("got the finding %+v", f)
		}
	}
}

// A guessed need for tracking can last until haldir stops, so a stand-in mustn't cause it while a link flaps.
func TestLinkThatIsDownGetsNoStandIn(t *testing.T) {
	testenv.HostOnly(t)
	w := outerLayout{vip: "203.0.113.100/24", own: "203.0.113.2/24"}.host(t, "nat")
	w.nft(chain("forward", "drop", "oifname outer accept\nct state established accept"))
	w.changeLink("outer", netlink.LinkSetDown)
	if found := w.inspect(); found.NeedsConntrack || !found.Ports["edge"].Incomplete {
		t.Errorf("got %+v, want no tracking and an incomplete test", found)
	}
}

func TestSkippedTestDoesNotDiscardTheResultsOfOthers(t *testing.T) {
	testenv.HostOnly(t)
	w := director(t, "dr")
	w.cfg.Services[0].Protocol = "udp"
	w.removeAddress("eth0", "2001:db8::2/64")
	installed(firewalls.UFW)(w)
	if found := w.inspect(); found.Exempt == nil || !found.ExemptTooBig[netip.MustParseAddr("192.0.2.100")] {
		t.Errorf("got %+v, want the exemption for IPv4", found)
	}
}

// The daemon doesn't know where the clients of an anycast VIP arrive.
func TestAnycastServiceGetsExemptionsButNoGuessedRemedy(t *testing.T) {
	testenv.HostOnly(t)
	w := director(t, "dr")
	_, service, _ := strings.Cut(fmt.Sprintf(outerText, "", "", "dr"), "[[service]]")
	w.cfg = loadConfig(t, "d1", "[[anycast]]\nname = 'edge'\ninterface = 'any0'\naddresses = ['203.0.113.100/32']\n"+
		"[[service]]"+service+"check = { type = 'tcp' }\n")
	w.addCable("any0", "203.0.113.100/32")
	w.nft(dropInputExcept(dropInvalid))
	if found := w.inspect(); !found.Exempt[outerWeb] || len(found.ClientPorts) > 0 {
		t.Errorf("got %+v, want an exemption and no closed port", found)
	}
}

func TestDoctorSaysWhatItCouldNotTest(t *testing.T) {
	testenv.HostOnly(t)
	tests := map[string]struct {
		layout outerLayout
		want   []string
	}{
		"nothing":    {layout: outerMaster},
		"a stand-in": {layout: outerBackup, want: []string{"firewall-unclear"}},
		"adverts": {
			layout: outerLayout{vip: "203.0.113.100/24", master: true, heartbeat: true},
			want:   []string{"firewall-unclear"},
		},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := c.layout.host(t, "dr")
			w.nft(dropInputExcept(letDirectors + "iifname outer " + letWeb))
			var got []string
			for _, f := range w.examine() {
				if f.IsOfFirewall() {
					got = append(got, f.ID)
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}
