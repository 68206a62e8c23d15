package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMain(m *testing.M) {
	if status, ok := guest.Dispatch(); ok {
		os.Exit(status)
	}
	goleak.VerifyTestMain(m)
}

// needGuest skips the test unless a guest can be booted without downloading, or
// HALDIR_TEST_REQUIRE lists "guest".
func needGuest(t *testing.T) {
	t.Helper()
	testenv.Long(t)
	if testenv.Required("guest") {
		return
	}
	if _, err := exec.LookPath("qemu-system-x86_64"); err != nil {
		t.Skip("needs qemu-system-x86_64, or HALDIR_TEST_REQUIRE=guest to install it")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // prevents a download
	if _, err := guest.Prepare(ctx, "", nil); err != nil {
		t.Skipf("needs a guest kernel in the cache, or HALDIR_TEST_REQUIRE=guest to fetch it: %v", err)
	}
}

// guestrun runs a command line, and returns its exit status and its output.
func guestrun(ctx context.Context, t *testing.T, args ...string) (status int, stdout, stderr string) {
	t.Helper()
	outFile := createOutputFile(t)
	errFile := createOutputFile(t)
	argv := append([]string{"guestrun"}, args...)
	status = run(ctx, argv, outFile, errFile)
	return status, closeAndRead(t, outFile), closeAndRead(t, errFile)
}

func createOutputFile(t *testing.T) *os.File {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func closeAndRead(t *testing.T, f *os.File) string {
	t.Helper()
	_ = f.Close()
	text, err := os.ReadFile(f.Name())
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestCommandRunsAProgramOfTheHost(t *testing.T) {
	needGuest(t)
	const script = `read cpus </sys/devices/system/cpu/online; echo "$PWD $WORD $cpus"; echo warning >&2; exit 7`
	status, stdout, stderr := guestrun(t.Context(), t,
		"-C", "/proc", "-cpus", "1", "-memory", "512", "-env", "WORD=hello", "--", "sh", "-c", script)
	want := "/proc hello 0\n"
	if status != 7 || stdout != want {
		t.Errorf("status %d and output %q, want 7 and %q", status, stdout, want)
	}
	if !strings.HasSuffix(stderr, "QEMU\nwarning\n") {
		t.Errorf("standard error %q, want the warning", stderr)
	}
}

func TestCommandEndsWithoutAGuest(t *testing.T) {
	tests := []struct {
		args   string
		status int
		text   string
	}{
		{"", 2, "usage: guestrun [flags] -- PROGRAM"},
		{"-help", 0, "usage: guestrun [flags] -- PROGRAM"},
		{"-env WORD -- absent", 2, "not KEY=VALUE"},
		{"-memory 1 -- absent", 3, "guestrun: guest options: memory 1 MiB"},
	}
	for _, test := range tests {
		status, _, stderr := guestrun(t.Context(), t, strings.Fields(test.args)...)
		if status != test.status || !strings.Contains(stderr, test.text) {
			t.Errorf("guestrun %s: status %d and %q, want %d and %q", test.args, status, stderr, test.status, test.text)
		}
	}
}

func TestInterruptedCommandReturns130(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	status, _, stderr := guestrun(ctx, t, "-test", ".")
	if status != 130 || stderr != "" {
		t.Errorf("status %d and %q, want 130 and no message", status, stderr)
	}
}
