package load

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/testutil/configcases"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var update = flag.Bool("update", false, "rewrite the golden files, and the messages in the archives")

const (
	badArchives  = "testdata/bad/*.txtar"
	faultArchive = "testdata/faults.txtar"
)

// checkGolden compares got with the file at path.
func checkGolden(t *testing.T, path, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s differs (-want +got):\n%s", path, diff)
	}
}

// checkMessages runs a subtest for each case of the archives that match pattern. The subtest compares the message of
// the case with the one that report returns for its file.
func checkMessages(t *testing.T, pattern string, report func(t *testing.T, name, file string) string) {
	dir := t.TempDir()
	for _, path := range glob(t, pattern) {
		archive := configcases.Read(t, path)
		for _, c := range archive.Cases {
			t.Run(c.Name, func(t *testing.T) {
				message := report(t, c.Name, unpack(t, dir, c))
				got := strings.ReplaceAll(message, dir+string(filepath.Separator), "") + "\n"
				if *update {
					c.Message = got
				}
				if diff := cmp.Diff(c.Message, got); diff != "" {
					t.Errorf("%s.txt in %s differs (-want +got):\n%s", c.Name, path, diff)
				}
			})
		}
		if *update {
			archive.Write(t)
		}
	}
}

// unpack writes the configuration of a case to a new file in dir, and returns its path.
func unpack(tb testing.TB, dir string, c *configcases.Case) string {
	tb.Helper()
	file := filepath.Join(dir, c.Name+".toml")
	if _, err := os.Stat(file); err == nil {
		tb.Fatalf("two cases are called %s", c.Name)
	}
	testenv.Must(tb, os.WriteFile(file, []byte(c.Text()), 0o644))
	return file
}

// testdataFiles returns the absolute paths of all configurations in testdata. It unpacks those in archives.
func testdataFiles(tb testing.TB) []string {
	tb.Helper()
	plain, err := filepath.Abs("testdata/*/*.toml")
	testenv.Must(tb, err)
	files := glob(tb, plain)
	dir := tb.TempDir()
	for _, path := range append(glob(tb, badArchives), faultArchive) {
		for _, c := range configcases.Read(tb, path).Cases {
			files = append(files, unpack(tb, dir, c))
		}
	}
	return files
}

// glob returns the files that match pattern. It fails the test if there are none.
func glob(tb testing.TB, pattern string) []string {
	tb.Helper()
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) == 0 {
		tb.Fatalf("found no %s, error %v", pattern, err)
	}
	return files
}
