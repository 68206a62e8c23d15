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
