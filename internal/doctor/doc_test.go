package doctor

import (
	"errors"
	"io/fs"
	"os"
	"regexp"
	"testing"

	"github.com/google/go-cmp/cmp"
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
