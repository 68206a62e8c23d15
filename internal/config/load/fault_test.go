package load

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestFaultsStart loads each case of testdata/faults.txtar like a node that starts, and compares the reported fault
// with its message. A released version accepted these files.
func TestFaultsStart(t *testing.T) {
	checkMessages(t, faultArchive, func(t *testing.T, _, file string) string {
		opt := testHost()
		opt.Begins = true
		c := load(t, file, opt)
		if len(c.Faults) != 1 {
			t.Errorf("found %d faults, want 1", len(c.Faults))
		}
		return c.Faults.Error()
	})
}

// inRelease is the source of a test that runs in the last release. It prints each file that a node starts with.
const inRelease = `package load

import (
	"flag"
	"os"
	"testing"
)

func TestStarts(t *testing.T) {
	for _, file := range flag.Args() {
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
// rule report a fault instead of an error, and move the case to testdata/faults.txtar.
func TestFilesOfLastReleaseStillStart(t *testing.T) {
	source, number := testenv.LastReleaseSource(t)
	const loader = "internal/config/load"
	testFile := filepath.Join(source, loader, "starts_test.go")
	testenv.Must(t, os.WriteFile(testFile, []byte(inRelease), 0o644))
	cmd := exec.Command("go", "test", "-count=1", "-vet=off", "-run=^TestStarts$", "-v", "./"+loader, "-args")
	cmd.Args = append(cmd.Args, testdataFiles(t)...)
	cmd.Dir = source
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "starts with ") {
		t.Fatalf("testing haldir %s: %v: %s", number, err, out)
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
