package load

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestFaultsStart loads each file of testdata/fault like a node that starts, and compares the reported fault with
// its .txt file. A released version accepted these files.
func TestFaultsStart(t *testing.T) {
	files, err := filepath.Glob("testdata/fault/*.toml")
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d files, error %v", len(files), err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			opt := testHost()
			opt.Begins = true
			c := load(t, file, opt)
			checkGolden(t, goldenFile(file), c.Faults.Error()+"\n")
			if len(c.Faults) != 1 {
				t.Errorf("found %d faults, want 1", len(c.Faults))
			}
		})
	}
}

// inRelease is the source of a test that runs in the last release. It prints each file that a node starts with.
const inRelease = `package load

import (
	"os"
	"path/filepath"
	"testing"
)

func TestStarts(t *testing.T) {
	files, _ := filepath.Glob(os.Getenv("FILES"))
	for _, file := range files {
		opt := testHost()
		opt.Begins = true
		func() {
			defer func() { recover() }() // a panic is no start
			if _, err := Files(file, opt); err == nil {
				os.Stdout.WriteString("starts with " + file + "\n")
			}
		}()
	}
}
`

// If the last release starts with a file of testdata, this version must start with it too. If this test fails, let the
// rule report a fault instead of an error, and move the file to testdata/fault.
func TestFilesOfLastReleaseStillStart(t *testing.T) {
	source, number := testenv.LastReleaseSource(t)
	files, err := filepath.Abs("testdata/*/*.toml")
	testenv.Must(t, err)
	const loader = "internal/config/load"
	testFile := filepath.Join(source, loader, "starts_test.go")
	testenv.Must(t, os.WriteFile(testFile, []byte(inRelease), 0o644))
	cmd := exec.Command("go", "test", "-count=1", "-vet=off", "-run=^TestStarts$", "-v", "./"+loader)
	cmd.Dir = source
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "FILES="+files)
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "starts with ") {
		t.Fatalf("%v: %v: %s", cmd, err, out)
	}
	for line := range strings.Lines(string(out)) {
		file, starts := strings.CutPrefix(strings.TrimSpace(line), "starts with ")
		if !starts {
			continue
		}
		opt := testHost()
		opt.Begins = true
		if _, err := Files(file, opt); err != nil {
			t.Errorf("haldir %s starts with %s, but this version does not:\n%v", number, file, err)
		}
	}
}
