package track

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/linux/pidfd"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// sleepers starts processes that only the returned tracker matches.
func sleepers(t *testing.T, count, atLeast int) (Process, []*exec.Cmd) {
	p := Process{Name: "sleep", Arguments: fmt.Sprint(1_000_000 + rand.N(1_000_000)), AtLeast: atLeast}
	var all []*exec.Cmd
	for range count {
		cmd := exec.Command("sleep", p.Arguments)
		testenv.Must(t, cmd.Start())
		t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
		all = append(all, cmd)
	}
	return p, all
}

// The interval is so long that only the kernel's notification can bring the news. The processes stay zombies.
func TestExitIsNoticedWithoutPolling(t *testing.T) {
	p, all := sleepers(t, 3, 2)
	var latest atomic.Pointer[healthcheck.Verdict]
	runner := healthcheck.NewRunner(func(v healthcheck.Verdict) { latest.Store(&v) }, nil)
	runner.Extend(new(Servers).Types())
	runner.Set([]healthcheck.Target{{
		ID: "sleep", Type: TypeProcess, Options: Encode(p), Address: netip.MustParseAddrPort("127.0.0.1:1"),
		Every: 1000 * time.Hour, Timeout: testenv.Patience, Rise: 1, Fall: 1,
	}}, nil)
	go func() { _ = runner.Run(t.Context()) }()
	is := func(want healthcheck.Status) func() bool {
		return func() bool { return latest.Load() != nil && latest.Load().Status == want }
	}
	testenv.Await(t, "the first check", is(healthcheck.Up))

	testenv.Must(t, all[0].Process.Kill())
	testenv.Await(t, "another process to take its place", func() bool {
		verdicts, err := runner.Snapshot(t.Context())
		testenv.Must(t, err)
		return verdicts[0].Detail == fmt.Sprint("pid ", all[2].Process.Pid)
	})
	if !is(healthcheck.Up)() {
		t.Errorf("with two processes left, got %+v", latest.Load())
	}
	testenv.Must(t, all[2].Process.Kill())
	testenv.Await(t, "the tracker to go down", is(healthcheck.Down))
}

func TestWaitingEndsWithItsContext(t *testing.T) {
	_, all := sleepers(t, 1, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if err := pidfd.AwaitExit(ctx, all[0].Process.Pid); err == nil || errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v for a process that's running", err)
	}
}

// After the IDs have wrapped around, a server's short-lived children come first in /proc.
func TestOldestProcessIsTheOneToWatch(t *testing.T) {
	root := t.TempDir()
	for pid, started := range map[int]int{20: 900, 30: 100, 40: 500} {
		fakeProcess(t, root, pid, "smtpd")
		stat := fmt.Sprintf("%d (smtpd) S%s %d 0", pid, strings.Repeat(" 0", 18), started)
		testenv.Must(t, os.WriteFile(filepath.Join(root, fmt.Sprint(pid), "stat"), []byte(stat), 0o644))
	}
	found, err := Process{Name: "smtpd", AtLeast: 1, Root: root}.search(t.Context(), func(int) bool { return false }, func(int) {})
	if err != nil || len(found) != 1 || found[0] != 30 {
		t.Errorf("got %v, %v, want process 30", found, err)
	}
}

// A FIFO stands in for the parent's first file, so that it can fork after /proc has been listed.
func TestProcessThatTurnsIntoADaemonIsFound(t *testing.T) {
	root := t.TempDir()
	fakeProcess(t, root, 20, "haproxy")
	comm := filepath.Join(root, "20", "comm")
	testenv.Must(t, errors.Join(os.Remove(comm), unix.Mkfifo(comm, 0o600)))
	found := make(chan []int)
	go func() {
		pids, _ := Process{Name: "haproxy", AtLeast: 1, Root: root}.search(t.Context(), func(int) bool { return false }, func(int) {})
		found <- pids
	}()
	reading, err := os.OpenFile(comm, os.O_WRONLY, 0)
	testenv.Must(t, err)
	fakeProcess(t, root, 21, "haproxy")
	testenv.Must(t, errors.Join(os.RemoveAll(filepath.Dir(comm)), reading.Close()))
	if got := <-found; len(got) != 1 || got[0] != 21 {
		t.Errorf("got %v, want the child", got)
	}
}

// A tracker may name a kernel thread, such as nfsd. Only the search for a program's successor skips those.
func TestKernelThreadsAreOnlySkippedForASuccessor(t *testing.T) {
	const name, pid = "kthreadd", 2
	p := Process{Name: name, AtLeast: 1, Root: procRoot}
	testenv.Kernel(t, "kthreads", "threads that are visible from here", p.matches(pid))
	c := &processCheck{Process: p}
	c.strangers.Store(new(strangers))
	c.found.Store(&processes{pids: []int{os.Getpid()}, inSession: true}) // doesn't match, as if it had exited
	for _, want := range []healthcheck.Outcome{healthcheck.Fail, healthcheck.Pass} {
		if got := c.check(t.Context(), time.Time{}, healthcheck.Target{}); got.Outcome != want {
			t.Errorf("got %+v, want %v", got, want)
		}
	}
	if c.found.Load().inSession {
		t.Error("a kernel thread counts as being in a session, so its successor would be skipped")
	}
}
