package memlock

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/capability"
	"github.com/haldir-lb/haldir/internal/linux/osthread"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// newProgram returns a file that fits into any usual memlock limit.
func newProgram(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "program")
	testenv.Must(t, os.WriteFile(path, make([]byte, 64<<10), 0o600))
	return path
}

// lockedSize returns how much of a file is locked according to the kernel. It is empty if the file is not mapped.
func lockedSize(t *testing.T, path string) string {
	t.Helper()
	mappings, err := os.ReadFile("/proc/self/smaps")
	testenv.Must(t, err)
	match := regexp.MustCompile(regexp.QuoteMeta(path) + `(?s:.*?)Locked: *(.*)`).FindSubmatch(mappings)
	if match == nil {
		return ""
	}
	return string(match[1])
}

func TestFileIsLockedOnlyWithEnoughMemory(t *testing.T) {
	program := newProgram(t)
	err := lock(program, host("", files{"proc/meminfo": "MemTotal: 131071 kB"}), nil)
	if err == nil || !strings.Contains(err.Error(), "has 127 MiB") {
		t.Errorf("got %v, want too little memory", err)
	}
	if got := lockedSize(t, program); got != "" {
		t.Errorf("%s are locked, want no mapping", got)
	}

	testenv.Must(t, lock(program, host("", files{"proc/meminfo": "MemTotal: 131072 kB"}), nil))
	if got := lockedSize(t, program); got != "64 kB" {
		t.Errorf("locked: %q, want the whole file", got)
	}
}

func TestLockIsRenewed(t *testing.T) {
	program := newProgram(t)
	ticks := make(chan time.Time)
	defer close(ticks)
	testenv.Must(t, lock(program, fstest.MapFS{}, ticks))

	// A test can't make the kernel split folios, but truncating the file unmaps its pages in the same way.
	testenv.Must(t, os.WriteFile(program, make([]byte, 64<<10), 0o600))
	if got := lockedSize(t, program); got != "0 kB" {
		t.Fatalf("locked after the pages were unmapped: %q, want nothing", got)
	}
	ticks <- time.Now()
	testenv.Await(t, "the whole file to be locked again", func() bool { return lockedSize(t, program) == "64 kB" })
}

func TestRefusalNamesTheRightAndLeavesNothing(t *testing.T) {
	program := newProgram(t)
	var original unix.Rlimit
	testenv.Must(t, unix.Getrlimit(unix.RLIMIT_MEMLOCK, &original))
	defer func() { testenv.Must(t, unix.Setrlimit(unix.RLIMIT_MEMLOCK, &original)) }()
	for _, limit := range []uint64{0, 4096} { // the kernel has a different error for each
		testenv.Must(t, unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Cur: limit, Max: original.Max}))
		var err error
		osthread.Do(func() {
			dropErr := capability.Write(capability.Thread{})
			err = errors.Join(dropErr, Lock(program))
		})
		if err == nil || !strings.Contains(err.Error(), "CAP_IPC_LOCK, or a memlock limit of 1 MiB") {
			t.Errorf("limit %d: got %v, want the missing right", limit, err)
		}
		if got := lockedSize(t, program); got != "" {
			t.Errorf("limit %d: %s are locked, want no mapping", limit, got)
		}
	}
}
