package doctor

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/notrack"
	"github.com/haldir-lb/haldir/internal/testutil/firewalls"
)

// installed returns a function that loads the whole rules of a firewall, with the port of the service opened.
func installed(f firewalls.Firewall) func(*ward) {
	return func(w *ward) {
		rules := strings.ReplaceAll(f.Rules, "8101", "80")
		program, args := f.Loader[0], f.Loader[1:]
		w.load(rules, program, args...)
	}
}

// tracking is a director whose IPVS leaves its connections to connection tracking.
func tracking(t *testing.T, mode string) *ward {
	w := director(t, mode)
	w.ipvs = map[string]string{"conntrack": "1"}
	return w
}

// unstarted is a director before the first start of haldir.
func unstarted(t *testing.T, mode string) *ward {
	w := director(t, "dr")
	w.cfg = load(t, "d1", text(mode))
	w.status = nil
	return w
}

// inspect examines the host as the daemon does.
func (w *ward) inspect() (found Inspection) {
	w.t.Helper()
	w.ns.Settle(w.t)
	in := Input{Config: w.cfg}
	w.do(func() error {
		protocols, _ := EntranceProtocols(w.cfg)
		in.Host = facts.ReadEntrances(w.t.Context(), protocols, func() []netip.Addr {
			return EntranceServers(w.cfg)
		})
		return nil
	})
	if value, set := w.ipvs["conntrack"]; set {
		in.Host.Sysctls[netif.IPVSConntrack] = value
	}
	want := facts.Look{Packets: EntrancePackets(in)}
	w.awaitRoutes(want)
	in.Segment = w.lookThrough(want)
	if in.Segment.Untraced != "" {
		w.t.Error(in.Segment.Untraced)
	}
	return Inspect(in)
}

const (
	letDirectors = letVRRP + letND + letPeers
	letNewWeb    = "ct state established accept\nct state new tcp dport 80 accept\n"
	dropInvalid  = "ct state invalid drop\n"

	ends  = "the ends of connections to 192.0.2.100:80 (service web)"
	later = "later packets of connections to 192.0.2.100:80 (service web)"
)

var connectionFaults = []fault{
	{
		name: "DR behind firewalld",
		host: hiding,
		mode: "dr",
		make: installed(firewalls.Firewalld),
		want: nil,
	},
	{
		name: "tracked DR behind firewalld",
		host: tracking,
		mode: "dr",
		make: installed(firewalls.Firewalld),
		want: nil,
	},
	{
		name: "tracked TUN behind ufw",
		host: tracking,
		mode: "tun",
		make: installed(firewalls.UFW),
		want: nil,
	},
	{
		name: "source NAT behind firewalld",
		host: tracking,
		mode: "snat",
		make: installed(firewalls.Firewalld),
		want: nil,
	},
	{
		name: "tracked NAT behind a strict firewall",
		host: tracking,
		mode: "nat",
		make: installed(firewalls.Strict),
		want: nil,
	},
	{
		name:     "NAT behind firewalld",
		host:     hiding,
		mode:     "nat",
		make:     installed(firewalls.Firewalld),
		want:     []string{"ipvs-conntrack"},
		title:    "the firewall drops " + natReplies,
		evidence: "of table inet firewalld",
	},
	{
		name:     "source NAT beside Docker",
		host:     tracking,
		mode:     "snat",
		make:     installed(firewalls.Docker),
		want:     []string{"firewall-service"},
		title:    "the firewall drops " + natReplies,
		evidence: "policy of chain FORWARD",
	},
	{
		name:     "ends",
		host:     hiding,
		mode:     "dr",
		make:     rules(closed(letDirectors + letNewWeb)),
		want:     []string{"firewall-close"},
		title:    "the firewall drops " + ends,
		evidence: "policy",
	},
	{
		name:     "later packets that are new",
		host:     hiding,
		mode:     "dr",
		make:     rules(chain("input", "accept", "ct state new tcp flags != syn drop")),
		want:     []string{"firewall-service"},
		title:    "the firewall drops " + later,
		evidence: "rule",
	},
	{
		name:     "established packets",
		host:     tracking,
		mode:     "nat",
		make:     rules(closed(letDirectors + "ct state new accept")),
		want:     []string{"firewall-service", "firewall-close"},
		title:    "the firewall drops " + later,
		evidence: "policy",
	},
	{
		name:     "later packets that are invalid",
		host:     tracking,
		mode:     "dr",
		make:     rules(closed(letDirectors + letNewWeb)),
		want:     []string{"firewall-service", "firewall-close"},
		title:    "the firewall drops " + later,
		evidence: "policy",
	},
	{
		name:     "forwarded invalid packets",
		host:     tracking,
		mode:     "dr",
		make:     rules(chain("output", "accept", dropInvalid)),
		want:     []string{"firewall-service"},
		title:    "the firewall drops " + forwarded,
		evidence: "rule",
	},
	{
		name:     "replies before the first start",
		host:     unstarted,
		mode:     "nat",
		make:     installed(firewalls.Firewalld),
		want:     []string{"firewall-untested"},
		title:    "the firewall may drop " + natReplies,
		evidence: "until haldir runs",
	},
}

func TestWholeConnectionsAreFollowed(t *testing.T) {
	native(t)
	playAll(t, connectionFaults)
}

func TestInvalidPacketsAreExemptOnlyWhereThatIsSafe(t *testing.T) {
	native(t)
	web := netip.MustParseAddrPort("192.0.2.100:80")
	const undecided = "undecided"
	tests := map[string]struct {
		host     func(*testing.T, string) *ward
		firewall func(*ward)
		want     any // whether the packets are exempt: true, false or undecided
	}{
		"firewalld": {
			host:     master,
			firewall: installed(firewalls.Firewalld),
			want:     true,
		},
		"ufw on a backup": {
			host:     director,
			firewall: installed(firewalls.UFW),
			want:     true,
		},
		"Docker": {
			host:     master,
			firewall: installed(firewalls.Docker),
			want:     undecided,
		},
		"strict": {
			host:     master,
			firewall: installed(firewalls.Strict),
			want:     undecided,
		},
		"untracked are dropped": {
			host:     master,
			firewall: rules(closed("ct state { new, established, invalid } accept")),
			want:     false,
		},
		"invalid packets of some clients pass": {
			host:     master,
			firewall: rules(closed("ip saddr 198.51.100.0/24 ct state { new, invalid } accept\n" + dropInvalid)),
			want:     false,
		},
		"invalid packets to the address of a master may pass": {
			host:     director,
			firewall: rules(closed("ip daddr 192.0.2.100 ct state invalid accept\n" + dropInvalid + letWeb)),
			want:     undecided,
		},
		"ufw for some clients": {
			host: master,
			firewall: func(w *ward) {
				installed(firewalls.UFW)(w)
				w.load("*filter\n-F ufw-user-input\n-A ufw-user-input -s 198.51.100.0/24 -j ACCEPT\nCOMMIT\n",
					"iptables-nft-restore", "-n")
			},
			want: true,
		},
		"our rules do not hide the need for them": {
			host: master,
			firewall: func(w *ward) {
				w.nft(closed(dropInvalid + letWeb))
				w.do(func() error {
					rule := notrack.Rule{From: web.Addr(), To: web.Addr(), FromPort: 80, ToPort: 80}
					_, err := notrack.Set(w.t.Context(), []notrack.Rule{rule})
					return err
				})
			},
			want: true,
		},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := c.host(t, "dr")
			c.firewall(w)
			var got any = undecided
			if exempt, decided := w.inspect().Exempt[web]; decided {
				got = exempt
			}
			if got != c.want {
				t.Errorf("exempt: %v, want %v", got, c.want)
			}
		})
	}
}

func TestDaemonNamesTheFirewallWithOneRemedy(t *testing.T) {
	native(t)
	const inChain = "nft insert rule inet filter "
	tests := map[string]struct {
		mode                   string
		firewall               firewalls.Firewall
		what, remedy, unclosed string
	}{
		"source NAT beside Docker": {
			mode:     "snat",
			firewall: firewalls.Docker,
			what:     natReplies,
			remedy:   "iptables -I FORWARD -p tcp --sport 80 -m conntrack --ctstate ESTABLISHED -j ACCEPT #",
		},
		"NAT behind ufw": {
			mode:     "nat",
			firewall: firewalls.UFW,
			what:     natReplies,
			remedy:   trackIPVS,
		},
		"DR behind a strict firewall": {
			mode:     "dr",
			firewall: firewalls.Strict,
			what:     forwarded,
			remedy:   inChain + "input tcp dport 80 accept && " + inChain + "output tcp dport 80 accept #",
		},
		"TUN behind a strict firewall": {
			mode:     "tun",
			firewall: firewalls.Strict,
			unclosed: ends + ", so they stay open (remedy: " + inChain + "input tcp dport 80 accept #",
		},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := master(t, c.mode)
			installed(c.firewall)(w)
			got := w.inspect()
			var e Entrance
			if len(got.Entrances) > 0 {
				e = got.Entrances[0]
			}
			isClosed := e.State == Closed
			wantClosed := c.what != ""
			explained := strings.HasSuffix(e.What, c.what) && strings.HasPrefix(e.Remedy, c.remedy)
			if !explained || isClosed != wantClosed {
				t.Errorf("got %+v, want %q and %q", e, c.what, c.remedy)
			}
			if c.unclosed == "" && got.Unclosed != nil {
				t.Errorf("unclosed: %v, want none", got.Unclosed)
			}
			if !strings.Contains(fmt.Sprint(got.Unclosed), c.unclosed) {
				t.Errorf("unclosed: %v, want %q", got.Unclosed, c.unclosed)
			}
		})
	}
}

// Tracking would stop a DR service whose firewall accepts only new and established packets.
func TestRemedyOfNATKeepsDRWorking(t *testing.T) {
	native(t)
	w := master(t, "nat")
	w.cfg = load(t, "d1", text("nat")+
		"[[service]]\nname = \"direct\"\nlisten = [\"192.0.2.100:81\"]\nreal = [{ address = \"192.0.2.11\" }]\n")
	installed(firewalls.Strict)(w)
	remedy := w.inspect().Entrances[0].Remedy
	opens := strings.Index(remedy, "input tcp dport 81 accept")
	tracks := strings.Index(remedy, "sysctl")
	if opens < 0 || tracks < opens {
		t.Errorf("the remedy does not open the firewall for DR first: %s", remedy)
	}
}
