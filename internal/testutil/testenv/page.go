package testenv

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Path returns the absolute path of a file of the repository, such as "docs/vrrp.md".
func Path(tb testing.TB, name string) string {
	tb.Helper()
	dir, err := os.Getwd()
	Must(tb, err)
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return filepath.Join(dir, name)
		}
	}
	tb.Fatalf("looking for %s: the test does not run in the repository", name)
	return ""
}

// Page returns the text of a file of the repository.
func Page(tb testing.TB, name string) string {
	tb.Helper()
	text, err := os.ReadFile(Path(tb, name))
	Must(tb, err)
	return string(text)
}

// Commands returns the first indented block of a page that contains a text, as a script for the shell.
func Commands(tb testing.TB, page, containing string) string {
	tb.Helper()
	for block := range strings.SplitSeq(Page(tb, page), "\n\n") {
		if strings.HasPrefix(block, "    ") && strings.Contains(block, containing) {
			return block + "\n"
		}
	}
	tb.Fatalf("%s has no commands with %q", page, containing)
	return ""
}
