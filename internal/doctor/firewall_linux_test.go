package doctor

import (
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
func (w *ward) nft(rules string) { w.load(rules, "nft", "-f", "-") }

// load runs a firewall program, such as nft or iptables-restore, in the namespace of the ward. The program reads the
// rules from its standard input and loads them into the kernel.
func (w *ward) load(rules, program string, args ...string) {
	w.t.Helper()
	testenv.Root(w.t)
	path := testenv.Program(w.t, "firewall", program)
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

// tables loads a rule of iptables.
func tables(program, rule string) func(*ward) {
	return func(w *ward) {
		w.load("*filter\n:INPUT ACCEPT [0:0]\n:FORWARD ACCEPT [0:0]\n:OUTPUT ACCEPT [0:0]\n"+rule+"\nCOMMIT\n", program)
	}
}

// closed returns a firewall that drops all incoming packets except those that the rules accept.
func closed(rules string) string { return chain("input", "drop", rules) }

func chain(hook, policy, rules string) string {
	return "table inet f {\nchain c {\ntype filter hook " + hook + " priority 0; policy " + policy + ";\n" +
		rules + "\n}\n}\n"
}

const (
	letVRRP  = "meta l4proto 112 accept\n"
	letWeb   = "tcp dport 80 accept\n"
	letND    = "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept\n"
	letPeers = "udp dport 9513 accept\n"
	arpHead  = "table arp f {\nchain c {\ntype filter hook input priority 0;\n"
)

// checks adds health checks to the services of a host.
func checks(host func(*testing.T, string) *ward) func(*testing.T, string) *ward {
	return func(t *testing.T, mode string) *ward {
		w := host(t, mode)
		w.cfg.Services[0].Checks = []config.Check{{Type: "http"}}
		return w
	}
}

// saved returns a function that loads the default rules of a firewall program from a file in testdata. It leaves out
// the rules that accept packets between directors.
func saved(name string) func(*ward) {
	return func(w *ward) {
		text, err := os.ReadFile("../linux/firewall/testdata/" + name + ".nft")
		if err != nil {
			w.t.Fatal(err)
		}
		w.nft(regexp.MustCompile(`.*"eth0".*(vrrp|9513).*\n`).ReplaceAllString(string(text), ""))
	}
}

func rules(text string) func(*ward) { return func(w *ward) { w.nft(text) } }

// blind makes the doctor observe nothing.
func blind(host func(*testing.T, string) *ward) func(*testing.T, string) *ward {
	return func(t *testing.T, mode string) *ward {
		w := host(t, mode)
		w.look = func(facts.Look) *facts.Segment { return new(facts.Segment) }
		return w
	}
}

func TestFirewallsThatDropAreFound(t *testing.T) {
	native(t)
	playAll(t, firewallFaults)
}

// dropped returns a fault with one finding: the firewall drops packets. what describes the packets, and by is the rule
// or policy that drops them.
func dropped(
	name string, host func(*testing.T, string) *ward, mode string, make func(*ward),
	id, what, by string,
) fault {
	verb := "drops"
	if id == "firewall-unclear" {
		verb = "may drop"
	}
	return fault{name, host, mode, make, []string{id}, "the firewall " + verb + " " + what, by}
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
		host: checks(director),
		mode: "dr",
		make: rules(closed(letVRRP + letND + letPeers + letWeb)),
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
	dropped("adverts", director, "dr", rules(closed(letND+letPeers+letWeb)),
		"firewall-vrrp", adverts, "policy of chain c of table inet f"),
	dropped("adverts over IPv6", director, "dr", rules(chain("input", "accept", "ip6 nexthdr 112 drop")),
		"firewall-vrrp", adverts, "rule with handle"),
	dropped("own adverts", director, "dr", rules(chain("output", "accept", "meta l4proto 112 drop")),
		"firewall-vrrp", "VRRP adverts sent on eth0", "rule with handle"),
	dropped("own adverts to a peer", peered, "dr",
		rules(chain("output", "accept", "ip saddr 198.51.100.2 ip protocol 112 drop")),
		"firewall-vrrp", "VRRP adverts to 198.51.100.1", "rule"),
	dropped("adverts of unknown directors", director, "dr",
		rules(closed("ip saddr 192.0.2.3 ip protocol 112 accept\nmeta nfproto ipv6 accept\n"+letPeers+letWeb)),
		"firewall-unclear", adverts, "policy"),
	dropped("messages of directors", director, "dr", rules(chain("output", "accept", "udp dport 9513 drop")),
		"firewall-peers", "messages between nodes sent on eth0", "rule"),
	dropped("synchronised connections", syncing, "dr", rules(chain("input", "accept", "udp dport 8848 drop")),
		"firewall-sync", "connection synchronisation from the other node", "rule"),
	dropped("neighbour discovery", director, "dr", rules(closed(letVRRP+letPeers+letWeb)),
		"firewall-arp", "neighbour solicitations for 2001:db8::2", "policy"),
	dropped("ARP for the VIP", director, "dr", rules(arpHead+"arp daddr ip 192.0.2.100 drop\n}\n}\n"),
		"firewall-arp", "ARP requests for 192.0.2.100", "of table arp f"),
	dropped("requests", director, "dr", rules(closed(letVRRP+letND+letPeers)), "firewall-service", requests, "policy"),
	dropped("requests for two services", func(t *testing.T, mode string) *ward {
		w := director(t, mode)
		second := w.cfg.Services[0]
		second.Listen = []netip.AddrPort{netip.MustParseAddrPort("192.0.2.100:443")}
		w.cfg.Services = append(w.cfg.Services, second)
		return w
	}, "dr", rules(closed(letVRRP+letND+letPeers)), "firewall-service", requests+" and others", "policy"),
	dropped("requests to a real server", realServer, "dr", rules(closed("ip daddr 192.0.2.11 accept\n"+letND)),
		"firewall-service", requests, "policy"),
	dropped("checks", checks(director), "dr", rules(chain("output", "accept", "ip daddr 192.0.2.11 tcp dport 80 drop")),
		"firewall-checks", "checks of 192.0.2.11 (service web)", "rule"),
	dropped("forwarded packets", director, "dr", rules(chain("output", "accept", "ip daddr 192.0.2.100 drop")),
		"firewall-service", forwarded, "rule"),
	dropped("IP in IP", director, "tun", rules(chain("output", "accept", "ip protocol 4 drop")),
		"firewall-service", forwarded, "rule"),
	dropped("GUE", director, "gue", rules(chain("output", "accept", "udp dport 6080 drop")),
		"firewall-service", forwarded, "rule"),
	dropped("untracked packets", hiding, "dr", rules(chain("output", "drop", "ct state new,related,established accept")),
		"ipvs-conntrack", forwarded, "policy of chain c of table inet f drops packets of connections"),
	dropped("invalid packets", hiding, "nat", rules(chain("forward", "accept", "ct state invalid drop")),
		"ipvs-conntrack", natReplies, "net.ipv4.vs.conntrack = 0, and rule"),
	dropped("what Docker does not forward", director, "nat",
		tables("iptables-nft-restore",
			"-A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\n-P FORWARD DROP"),
		"firewall-service", natReplies, "policy of chain FORWARD"),
	dropped("adverts, by iptables", director, "dr", tables("iptables-nft-restore", "-A INPUT -p vrrp -j DROP"),
		"firewall-vrrp", adverts, "of chain INPUT of table ip filter"),
	{
		name:     "the old iptables",
		host:     blind(director),
		mode:     "dr",
		make:     tables("iptables-legacy-restore", "-A INPUT -p vrrp -j DROP"),
		want:     []string{"firewall-unclear"},
		title:    "the firewall may drop packets of the directors and of services",
		evidence: "has tables: ip filter",
	},
	dropped("real adverts", outlook(director), "dr", func(w *ward) {
		otherMaster(w)
		w.nft(chain("input", "accept", "ip saddr 192.0.2.3 ip protocol 112 drop"))
	}, "firewall-vrrp", adverts, "rule with handle"),
	{
		name: "real adverts, and no others, are let in",
		host: outlook(director),
		mode: "dr",
		make: func(w *ward) {
			otherMaster(w)
			const letOther = "ip saddr 192.0.2.3 ip protocol vrrp fib daddr type multicast accept\nip6 saddr fe80::3 meta l4proto 112 accept\n"
			w.nft(closed(letOther + letND + letPeers + letWeb))
		},
		want: nil,
	},
	{
		name:     "firewalld as installed",
		host:     director,
		mode:     "dr",
		make:     saved("firewalld"),
		want:     []string{"firewall-vrrp", "firewall-service", "firewall-peers"},
		title:    "the firewall drops " + adverts,
		evidence: "of table inet firewalld",
	},
	{
		name:     "ufw as installed",
		host:     director,
		mode:     "tun",
		make:     saved("ufw"),
		want:     []string{"firewall-vrrp", "firewall-service", "firewall-peers"},
		title:    "the firewall drops " + adverts,
		evidence: "policy of chain INPUT of table ip filter",
	},
	{
		name:     "Debian's example for workstations",
		host:     master,
		mode:     "dr",
		make:     saved("workstation"),
		want:     []string{"firewall-vrrp", "firewall-service", "firewall-peers"},
		title:    "the firewall drops " + adverts,
		evidence: "of chain input of table inet filter",
	},
}

// peered is a director with a unicast peer, in a second network of its interface.
func peered(t *testing.T, mode string) *ward {
	w := director(t, mode)
	w.address("eth0", "198.51.100.2/24")
	w.cfg.VRRP[0].Peers = []netip.Addr{netip.MustParseAddr("198.51.100.1"), netip.MustParseAddr("198.51.100.2")}
	return w
}

// hiding is a director whose IPVS hides connections from connection tracking.
func hiding(t *testing.T, mode string) *ward {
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
	return load(t, "d1", text(mode)+"[connection_sync]\ninterface = \"eth0\"\nid = 51\n")
}
