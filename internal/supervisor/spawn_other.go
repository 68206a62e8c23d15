//go:build !linux

package supervisor

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"
)

func socketPair() (a, b descriptor, err error) {
	return 0, 0, fmt.Errorf("socket pairs between processes: %w", errors.ErrUnsupported)
}

func startSpeaker(cmd *exec.Cmd) (realtimeErr, err error) { return nil, cmd.Start() }

// Monotonic works only on Linux.
func Monotonic() time.Duration { return 0 }

// Uptime works only on Linux.
func Uptime() time.Duration { return 0 }

func scheduling(int) string { return "unknown" }

// Locked works only on Linux.
func Locked(dir, _ string) (bool, error) {
	return false, fmt.Errorf("reading the lock of %s: %w", dir, errors.ErrUnsupported)
}

// LockAs works only on Linux.
func LockAs(dir, _ string) (*os.File, error) {
	return nil, fmt.Errorf("locking the run directory %s: %w", dir, errors.ErrUnsupported)
}

// ShareLock works only on Linux.
func ShareLock(dir, name string) (*os.File, error) { return LockAs(dir, name) }

func newMemory(string) (int, error) { return 0, errors.ErrUnsupported }

// Silence works only on Linux.
func Silence(string, []int) (*os.File, error) {
	return nil, fmt.Errorf("killing a node: %w", errors.ErrUnsupported)
}
