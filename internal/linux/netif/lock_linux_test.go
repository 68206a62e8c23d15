package netif

import (
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"
)

// Any user can lock the run directory, but cannot open the file.
func TestOtherUsersCannotHoldTheLockOfARecord(t *testing.T) {
	folder := t.TempDir()
	opened, err := os.Open(folder)
	must(t, err)
	defer opened.Close()
	must(t, unix.Flock(int(opened.Fd()), unix.LOCK_SH))

	record := filepath.Join(folder, "sysctls.json")
	unlock, err := lockRecord(record)
	must(t, err)
	defer unlock()
	info, err := os.Stat(record + ".lock")
	must(t, err)
	if mode := info.Mode().Perm(); mode != 0o600 {
		t.Errorf("the lock has the mode %04o, want 0600", mode)
	}
}

func TestLockOfARecordHasOneHolder(t *testing.T) {
	record := filepath.Join(t.TempDir(), "sysctls.json")
	var holders atomic.Int32
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for range 200 {
				unlock, err := lockRecord(record)
				if err != nil {
					t.Error(err)
					return
				}
				if n := holders.Add(1); n > 1 {
					t.Errorf("%d holders", n)
				}
				_, _ = os.Stat(record) // gives the others time
				holders.Add(-1)
				unlock()
			}
		})
	}
	all.Wait()
}
