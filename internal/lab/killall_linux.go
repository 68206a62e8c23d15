package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/internal/supervisor"
)

// killTimeout is how long killed processes may take to exit.
const killTimeout = 30 * time.Second

// KillAll kills all processes of the node and waits until they have exited. It first pauses them with SIGSTOP, so that
// no process notices the death of another. It kills the supervisor last, because the kernel continues the stopped
// children of a dead parent.
func (n *Node) KillAll() error {
	if !n.Director.Running() {
		return fmt.Errorf("killing %s: %w", n.Name, ErrNotRunning)
	}
	pauseErr := n.Director.Signal(syscall.SIGSTOP)
	ctx, cancel := context.WithTimeout(context.Background(), killTimeout)
	defer cancel()
	childrenErr := Await(ctx, "the end of the processes of "+n.Name, func(context.Context) error {
		return killChildren(n.Director.Cmd.Process.Pid)
	})
	killErr := n.Director.Signal(syscall.SIGKILL)
	<-n.Director.Ended
	return errors.Join(pauseErr, childrenErr, killErr)
}

// killChildren kills the children of parent, which must have been sent SIGSTOP. That includes children that have forked
// but not yet called exec. It returns nil only once no child is left and the parent has stopped, so that it can't start
// another.
func killChildren(parent int) error {
	paused := allThreadsIn(parent, "T")
	children, err := childrenOf(parent)
	if err != nil {
		return err
	}
	for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
		for _, pid := range children {
			_ = syscall.Kill(pid, signal) // the next call finds a survivor
		}
	}
	if !paused || len(children) > 0 {
		return fmt.Errorf("process %d runs, or has the children %v", parent, children)
	}
	return nil
}

// childrenOf lists the children of a process that have not exited.
func childrenOf(parent int) (children []int, err error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, fmt.Errorf("listing processes: %w", err)
	}
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue // not the directory of a process
		}
		_, itsParent := supervisor.StateOf(filepath.Join("/proc", entry.Name(), "stat"))
		if itsParent == strconv.Itoa(parent) && !allThreadsIn(pid, zombie) {
			children = append(children, pid)
		}
	}
	return children, nil
}

const zombie = "Z"

// allThreadsIn reports whether each thread of a process is in a state of proc(5), or has exited.
func allThreadsIn(pid int, state string) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid)) // the pattern is valid
	for _, stat := range threads {
		present, _ := supervisor.StateOf(stat)
		if present != state && present != zombie && present != "" {
			return false
		}
	}
	return true
}
