package repotest

import (
	"strings"
	"testing"
)

// A user should be able to read the whole manual. The reference and the pages for developers do not count.
func TestManualStaysShort(t *testing.T) {
	const limit = 28000
	words := map[string]int{}
	total := 0
	for page, text := range readManual(t) {
		if !under(page, "docs/reference", "docs/development", "docs/decisions", "CONTRIBUTING.md") {
			words[page] = len(strings.Fields(text))
			total += words[page]
		}
	}
	if total > limit {
		t.Errorf("the manual has %d words, want at most %d: %v", total, limit, words)
	}
	t.Logf("%d words", total)
}
