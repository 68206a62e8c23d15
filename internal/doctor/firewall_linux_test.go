package doctor

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// nft loads rules into the kernel with nft.
func (w *ward) nft(rules string) { w.loadRules(rules, "nft", "-f", "-") }

// loadRules runs a firewall program, such as nft or iptables-restore, in the namespace of the ward. The program reads
// the rules from its standard input and loads them into the kernel.
func (w *ward) loadRules(rules, program string, args ...string) {
	w.t.Helper()
	testenv.Root(w.t)
	path := testenv.Tool(w.t, program)
	w.do(func() error {
		cmd := exec.Command(path, args...)
		cmd.Stdin = strings.NewReader(rules)
		out, err := cmd.CombinedOutput()
		if err != nil {
			w.t.Logf("%s", out)
		}
		return err
	})
}

// iptablesRule loads a rule of iptables.
func iptablesRule(program, rule string) func(*ward) {
	return func(w *ward) {
		const head = "*filter\n:INPUT ACCEPT [0:0]\n:FORWARD ACCEPT [0:0]\n:OUTPUT ACCEPT [0:0]\n"
		w.loadRules(head+rule+"\nCOMMIT\n", program)
	}
}

// dropInputExcept returns a firewall that drops all incoming packets except those that the rules accept.
func dropInputExcept(rules string) string { return chain("input", "drop", rules) }

// chain returns a firewall with one chain. Its policy applies to the packets that no rule decides about.
func chain(hook, policy, rules string) string {
	const format = `table inet f {
chain c {
type filter hook %s priority 0; policy %s;
%s
}
}
`
	return fmt.Sprintf(format, hook, policy, rules)
}

const (
	letVRRP        = "meta l4proto 112 accept\n"
	letWeb         = "tcp dport 80 accept\n"
	letND          = "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept\n"
	letPeers       = "udp dport 9513 accept\n"
	letIPv6        = "meta nfproto ipv6 accept\n"
	letOneDirector = "ip saddr 192.0.2.3 ip protocol 112 accept\n"
	arpHead        = "table arp f {\nchain c {\ntype filter hook input priority 0;\n"
)

// withChecks adds health checks to the services of a host.
func withChecks(host hostMaker) hostMaker {
	return func(t *testing.T, mode string) *ward {
		w := host(t, mode)
		w.cfg.Services[0].Checks = []config.Check{{Type: "http"}}
		return w
	}
}

// savedRules returns a function that loads the default rules of a firewall program from a file in testdata. It leaves
// out the rules that accept packets between directors.
func savedRules(name string) func(*ward) {
	return func(w *ward) {
		text, err := os.ReadFile("../linux/firewall/testdata/" + name + ".nft")
		if err != nil {
			w.t.Fatal(err)
		}
		betweenDirectors := regexp.MustCompile(`.*"eth0".*(vrrp|9513).*\n`)
		w.nft(betweenDirectors.ReplaceAllString(string(text), ""))
	}
}

// rules returns a function that loads a firewall with nft.
func rules(text string) func(*ward) { return func(w *ward) { w.nft(text) } }

// blind makes the doctor observe nothing.
func blind(host hostMaker) hostMaker {
	return func(t *testing.T, mode string) *ward {
		w := host(t, mode)
		w.look = func(facts.Look) *facts.Segment { return new(facts.Segment) }
		return w
	}
}

func TestFirewallsThatDropAreFound(t *testing.T) {
	testenv.HostOnly(t)
	playAll(t, firewallFaults)
}

const (
	adverts    = "VRRP adverts received on eth0"
	requests   = "requests for 192.0.2.100:80 (service web)"
	forwarded  = "packets that service web forwards to 192.0.2.11"
	natReplies = "replies of 192.0.2.11:80 (service web)"
)

var firewallFaults = []fault{
	{
		name: "all necessary packets are accepted",
		host: withChecks(director),
		mode: "dr",
		make: rules(dropInputExcept(letVRRP + letND + letPeers + letWeb)),
		want: nil,
	},
	{
		name: "replies are accepted by source port",
		host: director,
		mode: "nat",
		make: rules(chain("forward", "drop", "tcp sport 80 accept")),
		want: nil,
	},
	{
		name: "untracked packets are sent",
		host: director,
		mode: "dr",
		make: rules(chain("output", "drop", "ct state new,related,established,untracked accept")),
		want: nil,
	},
	{
		name:     "adverts",
		host:     director,
		mode:     "dr",
		make:     rules(dropInputExcept(letND + letPeers + letWeb)),
		want:     []string{"firewall-vrrp"},
		title:    "the firewall drops " + adverts,
		evidence: "policy of chain c of table inet f",
	},
	{
		name:     "adverts over IPv6",
		host:     director,
		mode:     "dr",
		make:     rules(chain("input", "accept", "ip6 nexthdr 112 drop")),
		want:     []string{"firewall-vrrp"},
		title:    "the firewall drops " + adverts,
		evidence: "rule with handle",
	},
	{
		name:     "own adverts",
		host:     director,
		mode:     "dr",
		make:     rules(chain("output", "accept", "meta l4proto 112 drop")),
		want:     []string{"firewall-vrrp"},
		title:    "the firewall drops VRRP adverts sent on eth0",
		evidence: "rule with handle",
	},
	{
		name:     "own adverts to a peer",
		host:     unicastDirector,
		mode:     "dr",
		make:     rules(chain("output", "accept", "ip saddr 198.51.100.2 ip protocol 112 drop")),
		want:     []string{"firewall-vrrp"},
		title:    "the firewall drops VRRP adverts to 198.51.100.1",
		evidence: "rule",
	},
	{
		name:     "adverts of unknown directors",
		host:     director,
		mode:     "dr",
		make:     rules(dropInputExcept(letOneDirector + letIPv6 + letPeers + letWeb)),
		want:     []string{"firewall-unclear"},
		title:    "the firewall may drop " + adverts,
		evidence: "policy",
	},
	{
		name:     "messages of directors",
		host:     director,
		mode:     "dr",
		make:     rules(chain("output", "accept", "udp dport 9513 drop")),
		want:     []string{"firewall-peers"},
		title:    "the firewall drops messages between nodes sent on eth0",
		evidence: "rule",
	},
	{
		name:     "synchronised connections",
		host:     syncing,
		mode:     "dr",
		make:     rules(chain("input", "accept", "udp dport 8848 drop")),
		want:     []string{"firewall-sync"},
		title:    "the firewall drops connection synchronisation from the other node",
		evidence: "rule",
	},
	{
		name:     "neighbour discovery",
		host:     director,
		mode:     "dr",
		make:     rules(dropInputExcept(letVRRP + letPeers + letWeb)),
		want:     []string{"firewall-arp"},
		title:    "the firewall drops neighbour solicitations for 2001:db8::2",
		evidence: "policy",
	},
	{
		name:     "ARP for the VIP",
		host:     director,
		mode:     "dr",
		make:     rules(arpHead + "arp daddr ip 192.0.2.100 drop\n}\n}\n"),
		want:     []string{"firewall-arp"},
		title:    "the firewall drops ARP requests for 192.0.2.100",
		evidence: "of table arp f",
	},
	{
		name:     "requests",
		host:     director,
		mode:     "dr",
		make:     rules(dropInputExcept(letVRRP + letND + letPeers)),
		want:     []string{"firewall-service"},
		title:    "the firewall drops " + requests,
		evidence: "policy",
	},
	{
		name: "requests for two services",
		host: func(t *testing.T, mode string) *ward {
			w := director(t, mode)
			second := w.cfg.Services[0]
			second.Listen = []netip.AddrPort{netip.MustParseAddrPort("192.0.2.100:443")}
			w.cfg.Services = append(w.cfg.Services, second)
			return w
		},
		mode:     "dr",
		make:     rules(dropInputExcept(letVRRP + letND + letPeers)),
		want:     []string{"firewall-service"},
		title:    "the firewall drops " + requests + " and others",
		evidence: "policy",
	},
	{
		name:     "requests to a real server",
		host:     realServer,
		mode:     "dr",
		make:     rules(dropInputExcept("ip daddr 192.0.2.11 accept\n" + letND)),
		want:     []string{"firewall-service"},
		title:    "the firewall drops " + requests,
		evidence: "policy",
	},
	{
		name:     "checks",
		host:     withChecks(director),
		mode:     "dr",
		make:     rules(chain("output", "accept", "ip daddr 192.0.2.11 tcp dport 80 drop")),
		want:     []string{"firewall-checks"},
		title:    "the firewall drops checks of 192.0.2.11 (service web)",
		evidence: "rule",
	},
	{
		name:     "forwarded packets",
		host:     director,
		mode:     "dr",
		make:     rules(chain("output", "accept", "ip daddr 192.0.2.100 drop")),
		want:     []string{"firewall-service"},
		title:    "the firewall drops " + forwarded,
		evidence: "rule",
	},
	{
		name:     "IP in IP",
		host:     director,
		mode:     "tun",
		make:     rules(chain("output", "accept", "ip protocol 4 drop")),
		want:     []string{"firewall-service"},
		title:    "the firewall drops " + forwarded,
		evidence: "rule",
	},
	{
		name:     "GUE",
		host:     director,
		mode:     "gue",
		make:     rules(chain("output", "accept", "udp dport 6080 drop")),
		want:     []string{"firewall-service"},
		title:    "the firewall drops " + forwarded,
		evidence: "rule",
	},
	{
		name:     "untracked packets",
		host:     untrackedDirector,
		mode:     "dr",
		make:     rules(chain("output", "drop", "ct state new,related,established accept")),
		want:     []string{"ipvs-conntrack"},
		title:    "the firewall drops " + forwarded,
		evidence: "policy of chain c of table inet f drops packets of connections",
	},
	{
		name:     "invalid packets",
		host:     untrackedDirector,
		mode:     "nat",
		make:     rules(chain("forward", "accept", "ct state invalid drop")),
		want:     []string{"ipvs-conntrack"},
		title:    "the firewall drops " + natReplies + " and others", // those of IPv6
		evidence: "net.ipv4.vs.conntrack = 0, and rule",
	},
	{
		name: "what Docker does not forward",
		host: director,
		mode: "nat",
		make: iptablesRule("iptables-nft-restore",
			"-A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\n-P FORWARD DROP"),
		want:     []string{"firewall-service"},
		title:    "the firewall drops " + natReplies,
		evidence: "policy of chain FORWARD",
	},
	{
		name:     "adverts, by iptables",
		host:     director,
		mode:     "dr",
		make:     iptablesRule("iptables-nft-restore", "-A INPUT -p vrrp -j DROP"),
		want:     []string{"firewall-vrrp"},
		title:    "the firewall drops " + adverts,
		evidence: "of chain INPUT of table ip filter",
	},
	{
		name:     "the old iptables",
		host:     blind(director),
		mode:     "dr",
		make:     iptablesRule("iptables-legacy-restore", "-A INPUT -p vrrp -j DROP"),
		want:     []string{"firewall-unclear"},
		title:    "the firewall may drop packets of the directors and of services",
		evidence: "has tables: ip filter",
	},
	{
		name: "real adverts",
		host: observing(director),
		mode: "dr",
		make: func(w *ward) {
			otherMaster(w)
			w.nft(chain("input", "accept", "ip saddr 192.0.2.3 ip protocol 112 drop"))
		},
		want:     []string{"firewall-vrrp"},
		title:    "the firewall drops " + adverts,
		evidence: "rule with handle",
	},
	{
		name: "real adverts, and no others, are let in",
		host: observing(director),
		mode: "dr",
		make: func(w *ward) {
			otherMaster(w)
			const letOther = "ip saddr 192.0.2.3 ip protocol vrrp fib daddr type multicast accept\n" +
				"ip6 saddr fe80::3 meta l4proto 112 accept\n"
			w.nft(dropInputExcept(letOther + letND + letPeers + letWeb))
		},
		want: nil,
	},
	{
		name:     "firewalld as installed",
		host:     director,
		mode:     "dr",
		make:     savedRules("firewalld"),
		want:     []string{"firewall-vrrp", "firewall-service", "firewall-peers"},
		title:    "the firewall drops " + adverts,
		evidence: "of table inet firewalld",
	},
	{
		name:     "ufw as installed",
		host:     director,
		mode:     "tun",
		make:     savedRules("ufw"),
		want:     []string{"firewall-vrrp", "firewall-service", "firewall-peers"},
		title:    "the firewall drops " + adverts,
		evidence: "policy of chain INPUT of table ip filter",
	},
	{
		name:     "Debian's example for workstations",
		host:     master,
		mode:     "dr",
		make:     savedRules("workstation"),
		want:     []string{"firewall-vrrp", "firewall-service", "firewall-peers"},
		title:    "the firewall drops " + adverts,
		evidence: "of chain input of table inet filter",
	},
}

// unicastDirector is a director with a unicast peer, in a second network of its interface.
func unicastDirector(t *testing.T, mode string) *ward {
	w := director(t, mode)
	w.addAddress("eth0", "198.51.100.2/24")
	w.cfg.VRRP[0].Peers = []netip.Addr{netip.MustParseAddr("198.51.100.1"), netip.MustParseAddr("198.51.100.2")}
	return w
}

// untrackedDirector is a director whose IPVS hides connections from connection tracking.
func untrackedDirector(t *testing.T, mode string) *ward {
	w := director(t, mode)
	w.ipvs = map[string]string{"conntrack": "0"}
	return w
}

// syncing is a director that synchronises its connections.
func syncing(t *testing.T, mode string) *ward {
	w := director(t, mode)
	w.cfg = syncingConfig(t, mode)
	return w
}

func syncingConfig(t *testing.T, mode string) *config.Config {
	const syncBlock = "[connection_sync]\ninterface = \"eth0\"\nid = 51\n"
	return loadConfig(t, "d1", configText(mode)+syncBlock)
}
