package repotest

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// Each block of commands in a page for users is run by a test, or the page says that it is not tested. This also finds
// the long tests whose block is gone, without running them.
func TestBlocksOfCommandsAreTestedOrSaySo(t *testing.T) {
	sources := testenv.Page(t, "test/scripts/test-install")
	for _, f := range tree(t) {
		namesPage := bytes.Contains(f.source, []byte(`.md"`))
		if f.test && namesPage {
			sources += string(f.source)
		}
	}
	// A test takes one block by its page and a text in it, or follows a whole page.
	taken := make(map[string][]string)
	const (
		call         = `(?:Commands\(\w+, |\.printed\(|\(commands )` // the last one is in the shell script
		pageArgument = `"?([\w/-]+\.md)(?:",)?`
		textArgument = ` "([^"]+)"`
	)
	taking := regexp.MustCompile(call + pageArgument + textArgument)
	for _, m := range taking.FindAllStringSubmatch(sources, -1) {
		page, containing := m[1], m[2]
		taken[page] = append(taken[page], testenv.Commands(t, page, containing))
	}
	if len(taken) < 10 {
		t.Fatalf("tests take blocks of only %d pages", len(taken))
	}
	for _, page := range testenv.UserPages(t) {
		followed := strings.Contains(sources, `.follow("`+page+`")`)
		for _, b := range testenv.Blocks(t, page) {
			if followed && b.Language == "console" {
				continue
			}
			const runsTheTests = "make test\n"
			needsTest := b.IsCommands() && !b.Untested()
			tested := slices.Contains(taken[page], b.Text) || strings.HasSuffix(b.Text, runsTheTests)
			if needsTest && !tested {
				t.Errorf("%s:%d: no test runs these commands: take them with testenv.Commands, "+
					"or write \"not tested\" next to them. If they are no commands, fence them as text\n%s",
					page, b.Line, b.Text)
			}
		}
	}
}
