package repotest

import (
	"go/ast"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The .deb and .rpm packages contain docs/*.md, CHANGELOG.md and the reference of the configuration, but no other
// pages and no source code. So these pages link to no other files, and name no commands that need the source code.
func TestInstalledPagesNeedNoOtherFiles(t *testing.T) {
	root := filepath.Join("..", "..", "..")
	pages, err := filepath.Glob(filepath.Join(root, "docs", "*.md"))
	if err != nil || len(pages) < 10 {
		t.Fatalf("found %d pages, %v", len(pages), err)
	}
	changelog, reference := filepath.Join(root, "CHANGELOG.md"), filepath.Join(root, "etc", "haldir.toml")
	installed := map[string]bool{changelog: true, reference: true}
	for _, page := range pages {
		installed[page] = true
	}
	links := regexp.MustCompile(`\]\(([^)#]+)`)
	source := regexp.MustCompile("`(go (run|test)|make (test|bench)|scripts/)[^`]*`")
	for _, page := range append(pages, changelog) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, link := range links.FindAllStringSubmatch(string(text), -1) {
			if !strings.Contains(link[1], "://") && !installed[filepath.Join(filepath.Dir(page), link[1])] {
				t.Errorf("%s links to %s, which is not installed", page, link[1])
			}
		}
		if command := source.FindString(string(text)); command != "" {
			t.Errorf("%s has the command %s, which needs the source code", page, command)
		}
	}
}

// allPages returns the text of every page, by its path.
func allPages(t *testing.T) map[string]string {
	t.Helper()
	pages := make(map[string]string)
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md"} {
		found, err := filepath.Glob(filepath.Join("..", "..", "..", pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, page := range found {
			text, err := os.ReadFile(page)
			if err != nil {
				t.Fatal(err)
			}
			pages[page] = string(text)
		}
	}
	if len(pages) < 20 {
		t.Fatalf("found %d pages", len(pages))
	}
	return pages
}

// The tests and benchmarks that the pages name exist. A name that ends with … stands for several.
func TestDocumentedTestsExist(t *testing.T) {
	known := make(map[string]bool)
	for _, f := range tree(t) {
		for _, d := range f.syntax.Decls {
			if function, ok := d.(*ast.FuncDecl); ok && f.test {
				known[function.Name.Name] = true
			}
		}
	}
	for page, text := range allPages(t) {
		for _, name := range regexp.MustCompile(`\b(Test|Benchmark)[A-Z]\w*…?`).FindAllString(text, -1) {
			if !known[name] && !strings.HasSuffix(name, "…") {
				t.Errorf("%s names %s, which does not exist", page, name)
			}
		}
	}
}

// Every link between pages has a target, and its anchor is a heading there.
func TestLinksPointToHeadings(t *testing.T) {
	pages := allPages(t)
	links := regexp.MustCompile(`\]\(([^)#]*)#?([^)]*)\)`)
	for page, text := range pages {
		for _, link := range links.FindAllStringSubmatch(text, -1) {
			target := page
			if strings.Contains(link[1], "://") {
				continue
			} else if link[1] != "" {
				target = filepath.Join(filepath.Dir(page), link[1])
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s links to %s, which does not exist", page, link[1])
			} else if link[2] != "" && !slices.Contains(anchors(pages[target]), link[2]) {
				t.Errorf("%s links to %s#%s, but there is no such heading", page, link[1], link[2])
			}
		}
	}
}

// anchors returns the names by which links refer to the headings of a page.
func anchors(text string) []string {
	var names []string
	punctuation := regexp.MustCompile(`[^\pL\pN_ -]`)
	for _, heading := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(text, -1) {
		names = append(names, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading[1]), ""), " ", "-"))
	}
	return names
}

func TestPathsInContributingExist(t *testing.T) {
	root := filepath.Join("..", "..", "..")
	text, err := os.ReadFile(filepath.Join(root, "CONTRIBUTING.md"))
	if err != nil {
		t.Fatal(err)
	}
	paths := regexp.MustCompile("`((?:internal|cmd|lab|scripts|vrrp|ipvsctl|healthcheck)/[^` ]*)`").FindAllStringSubmatch(string(text), -1)
	if len(paths) == 0 {
		t.Fatal("found no paths")
	}
	for _, path := range paths {
		if found, _ := filepath.Glob(filepath.Join(root, filepath.Clean(path[1]))); len(found) == 0 {
			t.Errorf("CONTRIBUTING.md names %s, which does not exist", path[1])
		}
	}
}
