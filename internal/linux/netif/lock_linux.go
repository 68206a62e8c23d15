package netif

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// lockRecord waits until no other process uses a record. The lock ends with unlock or with the process. It is on a file
// that only its owner can open, because any user who can open a file or a directory can lock it.
func lockRecord(record string) (unlock func(), err error) {
	path := record + ".lock"
	for {
		f, err := openLocked(path)
		if err != nil {
			return nil, fmt.Errorf("locking the record: %w", err)
		}
		if isAt(f, path) {
			return func() {
				_ = os.Remove(path)
				_ = f.Close()
			}, nil
		}
		_ = f.Close() // the previous holder has removed it
	}
}

// openLocked opens or creates a file, and waits for its lock.
func openLocked(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	for {
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX)
		if err != unix.EINTR {
			break
		}
	}
	if err != nil {
		_ = f.Close()
		return nil, &os.PathError{Op: "flock", Path: path, Err: err}
	}
	return f, nil
}

// isAt reports whether a path still names an open file.
func isAt(f *os.File, path string) bool {
	opened, errOpened := f.Stat()
	named, errNamed := os.Stat(path)
	return errOpened == nil && errNamed == nil && os.SameFile(opened, named)
}
