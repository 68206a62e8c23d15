package supervisor

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// stoppedTimeout is how long processes may take to stop, or to end.
	stoppedTimeout      = 5 * time.Second
	stoppedPollInterval = time.Millisecond
)

// Silence kills all processes of the node that uses a run directory. It stops all of them first, so that none can react
// to the death of another. The supervisor must be first in the list. It is killed last, because the kernel resumes the
// stopped children of a dead parent.
//
// The directory stays locked until the returned file is closed or this process dies. Until then the
// node is not started again or cleaned up.
func Silence(dir string, processes []int) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, lockName), os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("locking the run directory: %w", err)
	}
	locked := make(chan error, 1)
	go func() { // queue for the lock before any program that notices the end of the node
		lock := unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart}
		for {
			err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLKW, &lock)
			if !errors.Is(err, unix.EINTR) {
				locked <- err
				return
			}
		}
	}()

	err = signalAll(processes, unix.SIGSTOP)
	deadline := time.Now().Add(stoppedTimeout)
	for err == nil && !allStopped(processes) {
		if time.Now().After(deadline) {
			err = errors.New("they did not stop in time")
		}
		time.Sleep(stoppedPollInterval)
	}
	if err != nil {
		stopErr := fmt.Errorf("stopping the processes of the node: %w", err)
		resumeErr := signalAll(processes, unix.SIGCONT)
		return nil, errors.Join(stopErr, resumeErr)
	}

	childrenFirst := slices.Clone(processes)
	slices.Reverse(childrenFirst)
	if err := signalAll(childrenFirst, unix.SIGKILL); err != nil {
		return nil, fmt.Errorf("killing the processes of the node: %w", err)
	}
	select {
	case err = <-locked:
	case <-time.After(stoppedTimeout):
		err = ErrLocked
	}
	if err != nil {
		return nil, fmt.Errorf("locking the run directory of the node that was killed: %w", err)
	}
	return f, nil
}

func signalAll(processes []int, signal unix.Signal) error {
	var errs []error
	for _, pid := range processes {
		if err := unix.Kill(pid, signal); err != nil {
			errs = append(errs, fmt.Errorf("process %d: %w", pid, err))
		}
	}
	return errors.Join(errs...)
}

// allStopped reports whether all threads of the processes are stopped.
func allStopped(processes []int) bool {
	for _, pid := range processes {
		for _, state := range threadStates(pid) {
			if state != "T" {
				return false
			}
		}
	}
	return true
}
