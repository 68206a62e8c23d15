package supervisor

import (
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestProcessThatHangsIsReplacedLikeOneThatDied(t *testing.T) {
	for _, victim := range []Role{Speaker, Director, Checker} {
		t.Run(string(victim), func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			s.startAndAwait()
			before := s.startedPIDs(victim)
			began := time.Now()
			if err := syscall.Kill(before[0], syscall.SIGSTOP); err != nil {
				t.Fatal(err)
			}
			next := s.awaitSuccessor(victim, before...)
			c := s.awaitChild("the director to be told of the successor", victim, hasPID(next))
			if c.Restarts != 1 || !strings.Contains(c.LastExit, "it hung") {
				t.Errorf("the director got %+v, want one restart of a process that hung", c)
			}
			// The role counts as down since the process was suspended, not since it was killed.
			elapsed := time.Since(began)
			if c.Down < 200*time.Millisecond || c.Down > elapsed+time.Second {
				t.Errorf("the role was down for %v of %v", c.Down, elapsed)
			}
		})
	}
}

func TestActivityOfAProcess(t *testing.T) {
	runtime.LockOSThread() // ptrace works only on this thread
	defer runtime.UnlockOSThread()
	tests := map[string]struct {
		command []string
		traced  bool
		want    activity
	}{
		"sleeps":   {command: []string{"sleep", "1000"}, want: asleep},
		"computes": {command: []string{"sh", "-c", "while :; do :; done"}, want: busy},
		"traced":   {command: []string{"sleep", "1000"}, traced: true, want: traced},
	}
	for name, test := range tests {
		cmd := exec.Command(test.command[0], test.command[1:]...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Ptrace: test.traced}
		err := cmd.Start()
		if errors.Is(err, syscall.EPERM) {
			t.Skip("no process may be traced here")
		}
		if err != nil {
			t.Fatal(err)
		}
		end := time.Now().Add(patience)
		for activityOf(cmd.Process.Pid) != test.want && time.Now().Before(end) {
			runtime.Gosched()
		}
		if got := activityOf(cmd.Process.Pid); got != test.want {
			t.Errorf("%s: it is %v, want %v", name, got, test.want)
		}
		_ = cmd.Process.Kill()
		stat := fmt.Sprintf("/proc/%d/stat", cmd.Process.Pid)
		for time.Now().Before(end) {
			if state, _ := StateOf(stat); state == "Z" { // a zombie
				break
			}
			runtime.Gosched()
		}
		if got := activityOf(cmd.Process.Pid); got != busy {
			t.Errorf("%s: after its end, it is %v, want %v, because nothing hangs", name, got, busy)
		}
		_ = cmd.Wait()
	}
}
