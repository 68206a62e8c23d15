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
	nft := testenv.Program(t, "firewall", "nft")
	four := Rule{netip.MustParseAddr("192.0.2.100"), netip.MustParseAddr("192.0.2.103"), 80, 80}
	six := Rule{netip.MustParseAddr("2001:db8::100"), netip.MustParseAddr("2001:db8::100"), 8000, 8009}
	testenv.NewNetns(t).Do(t, func() {
		steps := []struct {
			rules   []Rule
			changed bool
			listed  string
		}{
			{nil, false, ""},
			{[]Rule{four}, true, "ip daddr 192.0.2.100-192.0.2.103 tcp dport 80 counter notrack"},
			{[]Rule{four, six}, true, "ip6 daddr 2001:db8::100 tcp dport 8000-8009 counter notrack"},
			{[]Rule{four, six}, false, "ct state != invalid accept"},
			{nil, true, ""},
		}
		for i, step := range steps {
			changed, err := Set(t.Context(), step.rules)
			if err != nil || changed != step.changed {
				t.Errorf("step %d: changed %v, %v; want %v", i, changed, err, step.changed)
			}
			out, err := exec.Command(nft, "--stateless", "list", "ruleset").CombinedOutput()
			if err != nil || !strings.Contains(string(out), step.listed) || (len(out) == 0) != (step.listed == "") {
				t.Errorf("step %d: %v, want %q in\n%s", i, err, step.listed, out)
			}
		}
	})
}
