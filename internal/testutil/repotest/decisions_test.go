package repotest

import (
	"bytes"
	"regexp"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// A reader gets from a rule to its reason by searching for its name, so the pages have to follow a renaming.
func TestDecisionsUseTheNamesOfTheCode(t *testing.T) {
	mixedCaps := regexp.MustCompile("`(\\w*[A-Z]\\w*)`")
	for _, page := range []string{"moves.md", "verdict.md", "linger.md"} {
		text := testenv.Page(t, "docs/decisions/"+page)
		for _, match := range mixedCaps.FindAllStringSubmatch(text, -1) {
			name := []byte(match[1])
			if !slices.ContainsFunc(tree(t), func(f *file) bool { return bytes.Contains(f.source, name) }) {
				t.Errorf("%s: the code has no %s", page, name)
			}
		}
	}
}
