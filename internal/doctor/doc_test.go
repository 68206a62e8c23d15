package doctor

import (
	"errors"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/linux/forwardguard"
)

// The tables of docs/reference/findings.md have a row "| `id` | severity | meaning |" for every kind, in the same
// order.
func TestEveryKindIsDocumented(t *testing.T) {
	if _, err := os.Stat("../../go.mod"); errors.Is(err, fs.ErrNotExist) {
		t.Skip("this test binary runs outside the source tree")
	}
	page, err := os.ReadFile("../../docs/reference/findings.md")
	if err != nil {
		t.Fatal(err)
	}
	var want, got []string
	for _, k := range Kinds() {
		want = append(want, k.ID+" ("+string(k.Severity)+")")
	}
	row := regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\| (fault|warning|note) \\| .+ \\|$")
	for _, m := range row.FindAllStringSubmatch(string(page), -1) {
		id, severity := m[1], m[2]
		got = append(got, id+" ("+severity+")")
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("kinds (-code +docs/reference/findings.md):\n%s", d)
	}
}

func TestReferenceHasTheModulesOfEachFeature(t *testing.T) {
	if _, err := os.Stat("../../go.mod"); errors.Is(err, fs.ErrNotExist) {
		t.Skip("this test binary runs outside the source tree")
	}
	page, err := os.ReadFile("../../docs/reference/host.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Kernel modules")
	section, _, _ = strings.Cut(section, "\n## ")
	var got [][]string
	for _, row := range regexp.MustCompile("(?m)\\| `([^|]+)` \\|$").FindAllStringSubmatch(section, -1) {
		got = append(got, strings.Split(row[1], "`, `"))
	}
	var tunnelModules []string
	for _, d := range devices {
		tunnelModules = append(tunnelModules, d.module)
	}
	slices.Sort(tunnelModules)
	guardModules := slices.Concat(forwardguard.Modules(false /* ipv6 */), forwardguard.Modules(true /* ipv6 */)[1:])
	want := [][]string{
		append(serviceModules, "ip_vs_SCHEDULER"), {"ip_vs_pe_ENGINE"}, ruleModules, snatModules, ftpModules,
		vmacModules, anycastModules, lingerModules, ipvsLingerModules,
		redirectModules, tunnelModules, gueModules, guardModules, socketModules, firewallModules,
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("modules (-code +docs/reference/host.md):\n%s", d)
	}
}
