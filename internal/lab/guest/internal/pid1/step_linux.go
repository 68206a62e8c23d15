package pid1

import (
	"encoding/gob"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/internal/lab/guest/internal/wire"
)

// quitGrace is the time between SIGQUIT, which makes a Go program print its goroutines, and SIGKILL.
const quitGrace = 3 * time.Second

// runStep runs a program, and kills its remaining processes.
func runStep(host *gob.Encoder, step wire.Step) wire.Result {
	cmd := exec.Command(step.Args[0], step.Args[1:]...)
	cmd.Dir = step.Dir
	cmd.Env = append(os.Environ(), step.Env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // so that its process group can be signaled
	cmd.Stdout = writer(func(data []byte) error {
		return host.Encode(wire.Frame{Stdout: data})
	})
	cmd.Stderr = writer(func(data []byte) error {
		return host.Encode(wire.Frame{Stderr: data})
	})
	if step.Terminal != nil {
		finish, err := attachTerminal(cmd, *step.Terminal)
		if err != nil {
			return wire.Result{Problem: "opening a terminal: " + err.Error()}
		}
		defer finish()
	}

	started := time.Now()
	if err := cmd.Start(); err != nil {
		return wire.Result{Problem: err.Error()}
	}
	result := wait(cmd.Process.Pid, step.Timeout)
	result.Took = time.Since(started)

	const allProcesses = -1 // except this one
	_ = syscall.Kill(allProcesses, syscall.SIGKILL)
	reap(allChildren)
	_ = cmd.Wait() // only for the rest of the output: the process is already collected
	return result
}

// writer passes on output immediately.
type writer func([]byte) error

// Write implements io.Writer.
func (w writer) Write(data []byte) (int, error) { return len(data), w(data) }

// wait waits for the leader of a process group, and ends the group after the timeout.
func wait(pid int, timeout time.Duration) (result wire.Result) {
	if timeout > 0 {
		group := -pid // as kill(2) names it
		quit := time.AfterFunc(timeout, func() { _ = syscall.Kill(group, syscall.SIGQUIT) })
		kill := time.AfterFunc(timeout+quitGrace, func() { _ = syscall.Kill(group, syscall.SIGKILL) })
		defer func() {
			stoppedInTime := quit.Stop()
			result.TimedOut = !stoppedInTime
			kill.Stop()
		}()
	}
	status := reap(pid)
	if status.Signaled() {
		result.Signal = status.Signal()
	} else {
		result.Status = status.ExitStatus()
	}
	return result
}

// allChildren is the PID of no process, so reap continues until no child is left.
const allChildren = 0

// reap collects children until the one with this PID has ended, and returns that child's status. Package os would wait
// only for its own children, but process 1 also inherits orphans.
func reap(pid int) (status syscall.WaitStatus) {
	for {
		const anyChild = -1
		ended, err := syscall.Wait4(anyChild, &status, 0, nil)
		failed := err != nil && err != syscall.EINTR
		if ended == pid || failed {
			return status
		}
	}
}
