package testenv

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Path returns the absolute path of a file of the repository, such as "docs/vrrp.md".
func Path(tb testing.TB, name string) string {
	tb.Helper()
	dir, err := os.Getwd()
	Must(tb, err)
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "etc", "examples")); err == nil { // the guest has no go.mod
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

// Block is an indented or fenced block of a page.
type Block struct {
	Line     int    // where the text begins
	Language string // "sh" for an indented block
	Text     string // without the indentation and the fences
	Around   string // the paragraphs before and after it
}

// IsCommands reports whether the block contains commands. With the language "console" they have prompts and output.
func (b Block) IsCommands() bool { return b.Language == "sh" || b.Language == "console" }

// Untested reports whether the page says that the block is not tested, in the block or next to it.
func (b Block) Untested() bool {
	return strings.Contains(strings.ToLower(strings.Join(strings.Fields(b.Text+b.Around), " ")), "not tested")
}

var blockPattern = regexp.MustCompile("(?m)^( *)```(\\w*)\n((?s:.*?))^ *```$|^\n(( {4,})[^ `\n].*\n(?: {4}.*\n)*)")

// Blocks returns the blocks of a page.
func Blocks(tb testing.TB, page string) []Block {
	tb.Helper()
	text := Page(tb, page)
	var blocks []Block
	for _, at := range blockPattern.FindAllStringSubmatchIndex(text, -1) {
		group := func(i int) string { return text[max(at[2*i], 0):max(at[2*i+1], 0)] }
		before := strings.Split(strings.TrimSpace(text[:at[0]]), "\n\n")
		after, _, _ := strings.Cut(strings.TrimSpace(text[at[1]:]), "\n\n")
		b := Block{
			Line:     strings.Count(text[:at[0]], "\n") + 2,
			Language: group(2),
			Around:   before[len(before)-1] + "\n\n" + after,
		}
		if group(4) != "" {
			b.Language = "sh"
		}
		for line := range strings.Lines(group(3) + group(4)) {
			b.Text += strings.TrimPrefix(line, group(1)+group(5))
		}
		blocks = append(blocks, b)
	}
	return blocks
}

// Commands returns the first block of commands of a page that contains a text. Give both as literals: package repotest
// uses them to find the blocks that no test runs.
func Commands(tb testing.TB, page, containing string) string {
	tb.Helper()
	for _, b := range Blocks(tb, page) {
		if b.IsCommands() && strings.Contains(b.Text, containing) {
			return b.Text
		}
	}
	tb.Fatalf("%s has no commands with %q", page, containing)
	return ""
}

// InSentence returns the first command between backticks in a page that begins with a text.
func InSentence(tb testing.TB, page, beginning string) string {
	tb.Helper()
	_, rest, found := strings.Cut(Page(tb, page), "`"+beginning)
	if !found {
		tb.Fatalf("%s has no command that begins with %q", page, beginning)
	}
	rest, _, _ = strings.Cut(rest, "`")
	return beginning + rest + "\n"
}

// UserPages returns the names of the README and of all pages for users.
func UserPages(tb testing.TB) []string {
	tb.Helper()
	var pages []string
	patterns := []string{"README.md", "SECURITY.md", "docs/*.md", "docs/tutorials/*.md", "docs/reference/*.md"}
	for _, pattern := range patterns {
		found, err := fs.Glob(os.DirFS(Path(tb, ".")), pattern)
		Must(tb, err)
		pages = append(pages, found...)
	}
	return pages
}
