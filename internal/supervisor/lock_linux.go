package supervisor

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/statefile"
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

// LockAs is like Lock, but uses the lock file with the given name. It is for parts of a node that need a separate lock.
func LockAs(dir, name string) (*os.File, error) { return takeLock(dir, name, unix.F_WRLCK) }

// ShareLock is like LockAs, but several processes can hold the lock at once.
func ShareLock(dir, name string) (*os.File, error) { return takeLock(dir, name, unix.F_RDLCK) }

func takeLock(dir, name string, kind int16) (*os.File, error) {
	path := filepath.Join(dir, name)
	if isIrregularFile(path) { // not made by haldir
		if _, err := statefile.SetAside(path); err != nil {
			return nil, fmt.Errorf("locking the run directory: %w", err)
		}
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("locking the run directory: %w", err)
	}
	// An open file description lock ends with the file, and F_OFD_GETLK shows it to others.
	lock := unix.Flock_t{Type: kind, Whence: io.SeekStart}
	err = unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &lock)
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
		err = ErrLocked
		_ = os.Chtimes(path, time.Time{}, time.Now()) // for Wanted
	}
	if err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("locking the run directory %s: %w", dir, err)
	}
	return f, nil
}

// Locked reports whether a lock that LockAs or ShareLock took with the same arguments is still held. It takes
// no lock itself.
func Locked(dir, name string) (bool, error) {
	path := filepath.Join(dir, name)
	if isIrregularFile(path) {
		return false, nil
	}
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("checking whether the run directory is in use: %w", err)
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart}
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock); err != nil {
		return false, fmt.Errorf("checking whether the run directory %s is in use: %w", dir, err)
	}
	held := lock.Type != unix.F_UNLCK
	return held, nil
}

// isIrregularFile reports whether path exists, but is not a regular file.
func isIrregularFile(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && !info.Mode().IsRegular()
}
