package testenv

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// borrowedStep matches a list item that sends the reader to a numbered section of another page, such as
// "- [Open the firewall](production.md#2-open-the-firewall)".
const borrowedStep = `^- \[(.+)\]\(([\w-]+\.md)#(\d+)-[\w-]+\)$`

// Steps returns a guide's blocks in the order that a reader meets them, including the blocks of the sections it borrows
// from other pages. A borrowed block's Line refers to its own page.
func Steps(tb testing.TB, page string) (steps []Block) {
	tb.Helper()
	link := regexp.MustCompile(borrowedStep)
	own := Blocks(tb, page)
	for i, line := range strings.Split(Page(tb, page), "\n") {
		if len(own) > 0 && own[0].Line == i+1 {
			steps, own = append(steps, own[0]), own[1:]
		}
		m := link.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		title, other, number := m[1], path.Join(path.Dir(page), m[2]), m[3]
		section := "## " + number + ". " + title
		borrowed := slices.DeleteFunc(Blocks(tb, other), func(b Block) bool { return b.Section != section })
		if len(borrowed) == 0 {
			tb.Fatalf("%s:%d: %s has no blocks under %q", page, i+1, other, section)
		}
		steps = append(steps, borrowed...)
	}
	return steps
}
