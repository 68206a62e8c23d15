package notrack

import (
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

func TestSetChangesOnlyWhatDiffers(t *testing.T) {
	nft := testenv.Tool(t, "nft")
	addr := netip.MustParseAddr
	four := Rule{From: addr("192.0.2.100"), To: addr("192.0.2.103"), FromPort: 80, ToPort: 80}
	six := Rule{
		From:     addr("2001:db8::100"),
		To:       addr("2001:db8::100"),
		FromPort: 8000,
		ToPort:   8009,
	}
	testenv.NewNetns(t).Do(t, func() {
		steps := []struct {
			rules   []Rule
			changed bool
			listed  string
		}{
			{rules: nil, changed: false, listed: ""},
			{
				rules:   []Rule{four},
				changed: true,
				listed:  "ip daddr 192.0.2.100-192.0.2.103 tcp dport 80 counter notrack",
			},
			{
				rules:   []Rule{four, six},
				changed: true,
				listed:  "ip6 daddr 2001:db8::100 tcp dport 8000-8009 counter notrack",
			},
			{rules: []Rule{four, six}, changed: false, listed: "ct state != invalid accept"},
			{
				rules:   []Rule{{From: four.From, To: four.To, TooBig: true}},
				changed: true,
				listed:  "192.0.2.103 icmp type destination-unreachable icmp code ",
			},
			{
				rules:   []Rule{{From: six.From, To: six.To, TooBig: true}},
				changed: true,
				listed:  "ip6 daddr 2001:db8::100 icmpv6 type packet-too-big",
			},
			{rules: nil, changed: true, listed: ""},
		}
		for i, step := range steps {
			changed, err := Set(t.Context(), step.rules)
			if err != nil || changed != step.changed {
				t.Errorf("step %d: changed %v, %v; want %v", i, changed, err, step.changed)
			}
			out, err := exec.Command(nft, "--stateless", "list", "ruleset").CombinedOutput()
			if err != nil || !strings.Contains(string(out), step.listed) {
				t.Errorf("step %d: %v, want %q in\n%s", i, err, step.listed, out)
			}
			if step.listed == "" && len(out) > 0 {
				t.Errorf("step %d: want no rules, got\n%s", i, out)
			}
		}
	})
}
