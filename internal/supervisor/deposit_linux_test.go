package supervisor

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The supervisor closes a deposit when the next speaker has started, not when the owner dies.
func TestDepositOutlivesItsOwner(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	tryLock := func() (*os.File, error) {
		f, err := os.Create(path)
		if err != nil {
			t.Fatal(err)
		}
		return f, syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	}
	ours, theirs, err := socketPair()
	if err != nil {
		t.Fatal(err)
	}
	s := supervisor{deposit: ours}
	f, err := tryLock()
	if err != nil {
		t.Fatal(err)
	}
	speaker := &Inherited{deposit: int(theirs)}
	speaker.Deposit(int(f.Fd()))
	testenv.Must(t, f.Close())
	testenv.Must(t, syscall.Close(int(theirs)))
	g, err := tryLock()
	if !errors.Is(err, syscall.EWOULDBLOCK) {
		t.Errorf("a lock that was deposited is free: %v", err)
	} else {
		_ = g.Close()
	}
	s.replaceDeposit(0)
	testenv.Await(t, "the end of the deposit", func() bool {
		g, err := tryLock()
		_ = g.Close()
		return err == nil
	})
}

func TestSpeakerCanDeposit(t *testing.T) {
	s := newStage(t)
	speaker, _, _ := s.startAndAwait()
	to, err := os.Readlink(inheritedBy(t, speaker, depositVariable))
	if !strings.HasPrefix(to, "socket:") {
		t.Errorf("the speaker deposits at %q (%v), want a socket", to, err)
	}
}

// inheritedBy returns the path of the file whose descriptor an environment variable of a process names.
func inheritedBy(t *testing.T, pid int, variable string) string {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	testenv.Must(t, err)
	const separator = "\x00"
	_, rest, found := strings.Cut(string(text), separator+variable+"=")
	if !found {
		t.Fatalf("process %d has no %s", pid, variable)
	}
	fd, _, _ := strings.Cut(rest, separator)
	return fmt.Sprintf("/proc/%d/fd/%s", pid, fd)
}
