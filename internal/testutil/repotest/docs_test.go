package repotest

import (
	"go/ast"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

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
	testName := regexp.MustCompile(`\b(Test|Benchmark)[A-Z]\w*…?`)
	for page, text := range allPages(t) {
		for _, name := range testName.FindAllString(text, -1) {
			if !known[name] && !strings.HasSuffix(name, "…") {
				t.Errorf("%s names %s, which does not exist", page, name)
			}
		}
	}
}

func TestPathsInDeveloperPagesExist(t *testing.T) {
	quotedPath := regexp.MustCompile("`((?:internal|cmd|lab|scripts|vrrp|ipvsctl|healthcheck)/[^` ]*)`")
	for page, text := range readManual(t) {
		if !under(page, "CONTRIBUTING.md", "docs/development") {
			continue
		}
		paths := quotedPath.FindAllStringSubmatch(text, -1)
		if page == "CONTRIBUTING.md" && len(paths) == 0 {
			t.Fatal("found no paths")
		}
		for _, match := range paths {
			path := match[1]
			found, _ := filepath.Glob(filepath.Join(repository, path))
			if len(found) == 0 {
				t.Errorf("%s names %s, which does not exist", page, path)
			}
		}
	}
}

// The tables of the troubleshooting page begin with what commands print. These words must be in the program.
func TestTroubleshootingQuotesTheProgram(t *testing.T) {
	var texts strings.Builder
	for _, f := range tree(t) {
		if f.test {
			continue
		}
		ast.Inspect(f.syntax, func(n ast.Node) bool {
			if literal, ok := n.(*ast.BasicLit); ok {
				texts.WriteString(literal.Value)
			}
			return true
		})
	}
	page := readManual(t)["docs/troubleshooting.md"]
	firstCell := regexp.MustCompile("(?m)^\\| (`[^|]*)\\|")
	rows := firstCell.FindAllStringSubmatch(page, -1)
	if len(rows) < 15 {
		t.Errorf("found %d rows", len(rows))
	}
	for _, row := range rows {
		for _, quote := range inlineCode.FindAllString(row[1], -1) {
			message := strings.Trim(quote, "`")
			for words := range strings.SplitSeq(message, "…") {
				if !strings.Contains(texts.String(), strings.TrimSpace(words)) {
					t.Errorf("the program does not have the words %q of %s", words, quote)
				}
			}
		}
	}
}
