package repotest

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const repository = "../../.."

var (
	fenced     = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	inlineCode = regexp.MustCompile("`[^`\n]*`")
	linkOrPic  = regexp.MustCompile(`\]\(([^)\s]+)[^)]*\)|\b(?:src|href)="([^"]+)"`)
)

// linksOf returns the targets of the links and pictures of a page, from the root of the repository and with their
// anchors. It omits URLs.
func linksOf(page, text string) (targets []string) {
	prose := fenced.ReplaceAllString(text, "")
	prose = inlineCode.ReplaceAllString(prose, "")
	for _, m := range linkOrPic.FindAllStringSubmatch(prose, -1) {
		target := m[1] + m[2] // in Markdown or in HTML; the other group is empty
		switch {
		case strings.Contains(target, "://"): // a URL
		case target[0] == '#':
			targets = append(targets, page+target)
		default:
			targets = append(targets, path.Join(path.Dir(page), target))
		}
	}
	return targets
}

// anchors returns the names by which links refer to the headings of a page, as GitHub and GitLab derive them.
func anchors(text string) (names []string) {
	punctuation := regexp.MustCompile(`[^\pL\pN_ -]`)
	seen := map[string]int{}
	headingLine := regexp.MustCompile(`(?m)^#+ (.*)$`)
	prose := fenced.ReplaceAllString(text, "")
	for _, heading := range headingLine.FindAllStringSubmatch(prose, -1) {
		name := strings.ToLower(heading[1])
		name = punctuation.ReplaceAllString(name, "")
		name = strings.ReplaceAll(name, " ", "-")
		earlier := seen[name]
		seen[name]++
		if earlier > 0 {
			name += "-" + strconv.Itoa(earlier)
		}
		names = append(names, name)
	}
	return names
}

func TestLinksAndAnchorsAreFoundOutsideCode(t *testing.T) {
	const text = "# A `b.c`, d\n" +
		"[x](../y.md#z) ![p](images/p.svg) `[no](a.md)` [u](https://example.org) [h](#e)\n" +
		"```sh\n# no\n[no](b.md)\n```\n" +
		"## E\n" +
		"## E\n"
	wantLinks := []string{"y.md#z", "docs/images/p.svg", "docs/a.md#e"}
	if diff := cmp.Diff(wantLinks, linksOf("docs/a.md", text)); diff != "" {
		t.Errorf("links (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"a-bc-d", "e", "e-1"}, anchors(text)); diff != "" {
		t.Errorf("anchors (-want +got):\n%s", diff)
	}
}

// manual has the text of each page, by its path from the root of the repository.
type manual map[string]string

func readManual(t *testing.T) manual {
	t.Helper()
	pages := manual{}
	for page, text := range allPages(t) {
		name := strings.TrimPrefix(filepath.ToSlash(page), repository+"/")
		pages[name] = text
	}
	return pages
}

// headings has the anchors of each page in the manual.
type headings map[string][]string

func (m manual) headings() headings {
	all := headings{}
	for page, text := range m {
		all[page] = anchors(text)
	}
	return all
}

// check reports an error unless the target exists and has its anchor.
func (h headings) check(t *testing.T, from, target string) {
	t.Helper()
	name, anchor, _ := strings.Cut(target, "#")
	if _, err := os.Stat(filepath.Join(repository, name)); err != nil {
		t.Errorf("%s refers to %s, which does not exist", from, name)
		return
	}
	headingMissing := anchor != "" && !slices.Contains(h[name], anchor)
	if headingMissing {
		t.Errorf("%s refers to %s, but there is no such heading", from, target)
	}
}

func TestLinksOfPagesHaveTargets(t *testing.T) {
	pages := readManual(t)
	targets := pages.headings()
	for page, text := range pages {
		for _, target := range linksOf(page, text) {
			targets.check(t, page, target)
		}
	}
}

// Messages, help, comments, scripts, units and examples name pages by their path, also where they are installed.
func TestPagesThatOtherFilesNameExist(t *testing.T) {
	targets := readManual(t).headings()
	found := 0
	const (
		beforePath     = `(?:^|[^\w/.-]|\.\./|/doc/haldir/)`
		pathWithAnchor = `(docs/[\w/-]+\.md(?:#[\w-]+)?)`
	)
	named := regexp.MustCompile(beforePath + pathWithAnchor)
	err := fs.WalkDir(os.DirFS(repository), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		ignored := entry.Name() == "testdata" || slices.Contains([]string{".git", "bin", "dist"}, name)
		switch {
		case entry.IsDir() && ignored:
			return fs.SkipDir
		case !entry.Type().IsRegular() || name == "internal/testutil/repotest/links_test.go":
			return nil
		}
		text, err := os.ReadFile(filepath.Join(repository, name))
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(text)) {
			if !strings.Contains(line, "docs/") {
				continue
			}
			for _, m := range named.FindAllStringSubmatch(line, -1) {
				found++
				targets.check(t, name, m[1])
			}
		}
		return nil
	})
	if err != nil || found < 50 {
		t.Fatalf("found %d names of pages, error %v", found, err)
	}
}

// The .deb and .rpm packages contain docs and the pages in the root, but no source code. So the pages for users link to
// no other files, and name no commands that need the source code.
func TestInstalledPagesNeedNoOtherFiles(t *testing.T) {
	source := regexp.MustCompile("`(go (run|test)|make (test|bench)|(test/)?scripts/)[^`]*`")
	for page, text := range readManual(t) {
		if under(page, "docs/development", "docs/decisions", "docs/reference/benchmarks.md", "CONTRIBUTING.md") {
			continue
		}
		for _, target := range linksOf(page, text) {
			name, _, _ := strings.Cut(target, "#")
			isRootPage, _ := path.Match("*.md", name)
			installed := isRootPage || under(name, "docs")
			if !installed {
				t.Errorf("%s links to %s, which is not installed", page, name)
			}
		}
		if command := source.FindString(text); command != "" && page != "README.md" {
			t.Errorf("%s has the command %s, which needs the source code", page, command)
		}
	}
}
