package script

import (
	"errors"
	"os"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/capability"
	"github.com/haldir-lb/haldir/internal/linux/osthread"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// protect gives this process the score that haldir.service sets, until the test ends.
func protect(t *testing.T) {
	t.Helper()
	testenv.Root(t)
	before, err := os.ReadFile(ownOOMScore)
	testenv.Must(t, err)
	testenv.Needs(t, "CAP_SYS_RESOURCE", os.WriteFile(ownOOMScore, []byte("-900"), 0))
	t.Cleanup(func() { _ = os.WriteFile(ownOOMScore, before, 0) })
}

// The script forks immediately, so its child shows the score that the script was born with. Several scripts start at
// once, as they do in the checker.
func TestScriptsAndTheirChildrenNeverInheritOOMProtection(t *testing.T) {
	const sandbox = 1<<unix.CAP_SETUID | 1<<unix.CAP_SETGID | 1<<unix.CAP_KILL // the relevant part of hardening.conf
	tests := map[string]struct {
		user string
		keep capability.Set
	}{
		"as root":                  {"root", ^capability.Set(0)},
		"as nobody":                {"nobody", ^capability.Set(0)},
		"as root in the sandbox":   {"root", sandbox},
		"as nobody in the sandbox": {"nobody", sandbox},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			protect(t)
			command := Command{Args: []string{"/bin/sh", "-c", "cat " + ownOOMScore + " & wait"}, User: test.user}
			runScripts := func() {
				own, errRead := capability.Read()
				own.Effective &= test.keep
				// The batch policy lets the script run ahead of this thread, even on a single CPU.
				errBatch := unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_BATCH}, 0)
				if err := errors.Join(errRead, errBatch, capability.Write(own)); err != nil {
					t.Error(err)
					return
				}
				for range 3 {
					if got, err := Run(t.Context(), command); err != nil || string(got.Output) != "0\n" {
						t.Errorf("the script's child has the score %q (%v), want 0", got.Output, err)
					}
				}
			}
			var running sync.WaitGroup
			for range 3 {
				running.Go(func() { osthread.Do(runScripts) })
			}
			running.Wait()
			expectOwnScore(t, "-900")
		})
	}
}

func TestOOMProtectionReturnsIfAScriptCannotStart(t *testing.T) {
	protect(t)
	_, err := Run(t.Context(), Command{Args: []string{"/missing"}, User: "nobody"})
	if !errors.Is(err, ErrNotStarted) {
		t.Errorf("error %v, want %v", err, ErrNotStarted)
	}
	expectOwnScore(t, "-900")
}

func TestOOMProtectionReturnsAfterTheLastOfOverlappingStarts(t *testing.T) {
	protect(t)
	for range 2 {
		if err := protection.suspend(); err != nil {
			t.Error(err)
		}
	}
	protection.resume()
	expectOwnScore(t, "0")
	protection.resume()
	expectOwnScore(t, "-900")
}

func expectOwnScore(t *testing.T, want string) {
	t.Helper()
	if got, err := os.ReadFile(ownOOMScore); err != nil || strings.TrimSpace(string(got)) != want {
		t.Errorf("this process has the score %q (%v), want %s", got, err, want)
	}
}
