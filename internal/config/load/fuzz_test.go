package load

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/config"
)

// FuzzLoad checks that the loader handles any text. The canonical form of an accepted text must have the same meaning,
// and each error must have a position.
func FuzzLoad(f *testing.F) {
	addCorpus(f)
	folder := f.TempDir()
	f.Fuzz(func(t *testing.T, text string) {
		path := filepath.Join(folder, "fuzz.toml")
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		c, err := Files(path, testHost())
		if err == nil {
			checkCanonicalForm(t, c, path)
			return
		}
		found, ok := errors.AsType[config.Diagnostics](err)
		if !ok || len(found) == 0 {
			t.Fatalf("refused by %v", err)
		}
		for i, d := range found {
			hasPosition := d.File == path && d.Line >= 1 && d.Column >= 1
			if !hasPosition || d.Message == "" {
				t.Errorf("finding without position or message: %+v", d)
			}
			if i > 0 && standsBefore(d, found[i-1]) {
				t.Errorf("findings out of order: %v, then %v", found[i-1], d)
			}
		}
	})
}

// checkCanonicalForm writes the canonical form of c to path, and checks that it loads with the same digest.
func checkCanonicalForm(t *testing.T, c *config.Config, path string) {
	t.Helper()
	for _, v := range c.VRRP {
		if len(v.Also) > 0 || len(v.Routes) > 0 || len(v.Rules) > 0 {
			return // the canonical form of these keys is not valid in a file
		}
	}
	canonical := canonicalText(c)
	if err := os.WriteFile(path, []byte(canonical), 0o644); err != nil {
		t.Fatal(err)
	}
	opt := testHost()
	opt.Node = c.Node
	again, err := Files(path, opt)
	if err != nil {
		t.Fatalf("the canonical form is refused: %v\n%s", err, canonical)
	}
	if again.Digest() != c.Digest() {
		diff := cmp.Diff(canonical, canonicalText(again))
		t.Errorf("the canonical form has another digest:\n%s", diff)
	}
}

// standsBefore reports whether the position of a comes before that of b in their file.
func standsBefore(a, b config.Diagnostic) bool {
	if a.Line != b.Line {
		return a.Line < b.Line
	}
	return a.Column < b.Column
}

// addCorpus seeds a fuzz target with the files of testdata and etc.
func addCorpus(f *testing.F) {
	files := testdataFiles(f)
	files = append(files, glob(f, "../../../etc/*.toml")...)
	files = append(files, glob(f, "../../../etc/examples/*.toml")...)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(text))
	}
}
