package snat

import (
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

var addr = netip.MustParseAddr

var both = []Rule{
	{
		Protocol:    unix.IPPROTO_TCP,
		From:        addr("192.0.2.100"),
		To:          addr("192.0.2.100"),
		Ports:       Ports{80, 80},
		Source:      addr("10.1.0.1"),
		ServerPorts: []Ports{{8080, 8080}},
	},
	{
		Protocol:    unix.IPPROTO_UDP,
		From:        addr("2001:db8::100"),
		To:          addr("2001:db8::10f"),
		Ports:       Ports{53, 59},
		Source:      addr("2001:db8::100"),
		ServerPorts: []Ports{{53, 59}},
	},
}

// The first chain that translates a connection decides. A masqueraded connection does not survive a takeover.
func TestSourcesAreReplacedBeforeTheHostMasquerades(t *testing.T) {
	masquerading := *nftables.ChainPriorityNATSource
	for _, f := range families {
		sources := f.chains(both)[0]
		if sources.Priority >= masquerading {
			t.Errorf("family %d: the priority is %d, want less than %d", f.table, sources.Priority, masquerading)
		}
	}
}

func TestOnlyTCPHasRulesAgainstStrays(t *testing.T) {
	for protocol, want := range map[uint8]int{unix.IPPROTO_TCP: 1, unix.IPPROTO_UDP: 0} {
		rule := both[0]
		rule.Protocol = protocol
		ipv4 := families[0]
		chains := ipv4.chains([]Rule{rule})
		strays := chains[1]
		if len(strays.Rules) != want {
			t.Errorf("protocol %d: chain %s has %d rules, want %d", protocol, strays.Name, len(strays.Rules), want)
		}
	}
}

// TestRulesAreKeptAndRemoved reads the rules with nft. The stories of the lab send packets through them.
func TestRulesAreKeptAndRemoved(t *testing.T) {
	testenv.Root(t)
	program := testenv.Tool(t, "nft")
	nft := func(command string) string {
		t.Helper()
		out, err := exec.Command(program, "-s", command).CombinedOutput()
		if err != nil {
			t.Fatalf("nft %s: %v: %s", command, err, out)
		}
		return string(out)
	}
	const wantChange, wantNoChange = true, false
	set := func(when string, want bool, rules ...Rule) {
		t.Helper()
		if changed, err := Set(t.Context(), rules); changed != want || err != nil {
			t.Fatalf("%s: changed %v, %v; want %v", when, changed, err, want)
		}
	}
	if err := Try(both); err != nil {
		testenv.Lacks(t, "ipvs", err) // the guest has NAT too
	}
	nft("add table ip foreign")
	before := nft("list ruleset")
	if strings.Contains(before, "haldir") {
		t.Errorf("Try has left rules:\n%s", before)
	}
	set("without rules", wantNoChange)
	set("at first", wantChange, both...)
	listed := nft("list ruleset")
	wanted := []string{
		"192.0.2.100 ct original proto-dst 80 ip daddr != 192.0.2.100 counter snat to 10.1.0.1",
		"2001:db8::100-2001:db8::10f ct original proto-dst 53-59 " +
			"ip6 daddr != 2001:db8::100-2001:db8::10f counter snat to 2001:db8::100",
		"ip daddr 10.1.0.1 tcp sport 8080 tcp flags ack ct state invalid,new counter drop",
	}
	for _, want := range wanted {
		if !strings.Contains(listed, want) {
			t.Errorf("no rule has %q:\n%s", want, listed)
		}
	}
	set("again", wantNoChange, both...)
	damages := []string{
		"delete table ip6 haldir-snat",
		"flush chain ip haldir-snat strays",
		"insert rule ip haldir-snat sources limit rate 1/second accept",
	}
	for _, damage := range damages {
		nft(damage)
		set("after "+damage, wantChange, both...)
		set("after the repair", wantNoChange, both...)
	}
	set("at the end", wantChange)
	if after := nft("list ruleset"); after != before {
		t.Errorf("the rules at the end:\n%s", after)
	}
}
