package supervisor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// ErrLocked means that another node uses the run directory. It is wrapped in other errors.
var ErrLocked = errors.New("another haldir uses it")

// lockName is the file in a run directory that a node locks.
const lockName = "lock"

// relockEvery is the shortest time between two checks whether the lock file still exists.
const relockEvery = 500 * time.Millisecond

// Lock locks an existing run directory for one node, until the returned file is closed or the
// process ends. The error wraps ErrLocked if another node uses the directory.
func Lock(dir string) (*os.File, error) { return LockAs(dir, lockName) }

// relock locks a run directory again if another program has removed the lock file, and returns the lock to keep.
// Without the lock file, a second node could start while this one runs.
func relock(lock *os.File, dir string) *os.File {
	_, err := os.Lstat(filepath.Join(dir, lockName))
	removed := errors.Is(err, fs.ErrNotExist)
	if !removed {
		return lock
	}
	next, err := Lock(dir)
	if err != nil {
		return lock // the director creates the directory again
	}
	_ = lock.Close()
	return next
}

// Running reports whether a run directory is locked.
func Running(dir string) (bool, error) { return Locked(dir, lockName) }

// Wanted returns the time at which another node last failed to lock a run directory that was in use. If that never
// happened, it returns the time at which the directory was first used.
func Wanted(dir string) (time.Time, error) {
	info, err := os.Stat(filepath.Join(dir, lockName))
	if err != nil {
		return time.Time{}, fmt.Errorf("reading when another haldir last tried to use the run directory: %w", err)
	}
	return info.ModTime(), nil
}
