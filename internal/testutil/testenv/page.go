package testenv

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Path returns the absolute path of a file of the repository, such as "docs/vrrp.md".
func Path(tb testing.TB, name string) string {
	tb.Helper()
	dir, err := os.Getwd()
	Must(tb, err)
	isTop := func(dir string) bool { return dir == filepath.Dir(dir) }
	for !isTop(dir) {
		landmark := filepath.Join(dir, "etc", "examples") // the test VM has no go.mod
		if _, err := os.Stat(landmark); err == nil {
			return filepath.Join(dir, name)
		}
		dir = filepath.Dir(dir)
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
	Heading  string // the last one above it, such as "## Ports"; empty if that is the title
	Section  string // the last heading of the second level
}

// IsFor reports whether the block is for a variant of its page. A heading of the third level names the variants that
// its blocks are for, as "### DR and NAT" does. All other blocks are for every variant, as are those under
// "### All setups".
func (b Block) IsFor(variant string) bool {
	variants, restricted := strings.CutPrefix(b.Heading, "### ")
	return !restricted || variants == "All setups" || slices.Contains(strings.Split(variants, " and "), variant)
}

// IsForIPv6 reports whether the block is in the section that adds IPv6 to the recipe of its page.
func (b Block) IsForIPv6() bool { return b.Section == "## IPv6" }

// IsCommands reports whether the block contains commands. With the language "console" they have prompts and output.
func (b Block) IsCommands() bool { return b.Language == "sh" || b.Language == "console" }

// Untested reports whether the page says that the block is not tested, in the block or next to it.
func (b Block) Untested() bool {
	words := strings.Fields(b.Text + b.Around)
	oneLine := strings.Join(words, " ")
	return strings.Contains(strings.ToLower(oneLine), "not tested")
}

const (
	fencedPattern   = "^( *)```(\\w*)\n((?s:.*?))^ *```$"
	indentedPattern = "^\n(( {4,})[^ `\n].*\n(?: {4}.*\n)*)"
)

var (
	blockPattern   = regexp.MustCompile("(?m)" + fencedPattern + "|" + indentedPattern)
	headingPattern = regexp.MustCompile("(?m)^##+ .*")
)

// The groups of blockPattern.
const (
	fencedMargin = iota + 1
	fencedLanguage
	fencedText
	indentedText
	indentedMargin
)

// Blocks returns the blocks of a page.
func Blocks(tb testing.TB, page string) []Block {
	tb.Helper()
	text := Page(tb, page)
	var blocks []Block
	for _, at := range blockPattern.FindAllStringSubmatchIndex(text, -1) {
		group := func(i int) string {
			start := at[2*i]
			end := at[2*i+1]
			if start < 0 { // the group belongs to the other kind of block
				return ""
			}
			return text[start:end]
		}
		above := text[:at[0]]
		below := text[at[1]:]
		paragraphsAbove := strings.Split(strings.TrimSpace(above), "\n\n")
		before := paragraphsAbove[len(paragraphsAbove)-1]
		after, _, _ := strings.Cut(strings.TrimSpace(below), "\n\n")
		b := Block{
			Line:     strings.Count(above, "\n") + 2, // the match begins one line above the text
			Language: group(fencedLanguage),
			Around:   before + "\n\n" + after,
		}
		for _, heading := range headingPattern.FindAllString(above, -1) {
			b.Heading = heading
			if strings.HasPrefix(heading, "## ") {
				b.Section = heading
			}
		}
		if group(indentedText) != "" {
			b.Language = "sh"
		}
		body := group(fencedText) + group(indentedText)
		margin := group(fencedMargin) + group(indentedMargin)
		for line := range strings.Lines(body) {
			b.Text += strings.TrimPrefix(line, margin)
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

// WithKeys returns a file of TOML in which some keys replace the first ones with their names.
func WithKeys(tb testing.TB, file, keys string) string {
	tb.Helper()
	const value = ` *= .*\n(?:[ \]].*\n)*` // with the further lines of a list
	for _, key := range regexp.MustCompile(`(?m)^(\w+)`+value).FindAllStringSubmatch(keys, -1) {
		lines, name := key[0], key[1]
		old := regexp.MustCompile(`(?m)^` + name + value).FindString(file)
		if old == "" {
			tb.Fatalf("the file has no key %s", name)
		}
		file = strings.Replace(file, old, lines, 1)
	}
	return file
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
	repository := os.DirFS(Path(tb, "."))
	var pages []string
	patterns := []string{"README.md", "SECURITY.md", "docs/*.md", "docs/tutorials/*.md", "docs/reference/*.md"}
	for _, pattern := range patterns {
		found, err := fs.Glob(repository, pattern)
		Must(tb, err)
		pages = append(pages, found...)
	}
	return pages
}
