// Package statefile reads and writes small files with state that outlives a process. A file is
// replaced as a whole or not at all, is on disk when the call returns, and can be read only by its
// owner. Callers choose the directory: the state directory survives a reboot, the run directory does not.
//
// The disk of the state directory may be slow or stuck. Goroutines that adverts or addresses depend on must not use
// that disk. A goroutine that serves a request may use it.
package statefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/haldir-lb/haldir/internal/util/fileowner"
)

// DefaultDir is the default state directory.
const DefaultDir = "/var/lib/haldir"

// Save replaces a file with v as JSON. It creates the directory if it is missing.
func Save(path string, v any) error { return Write(path, encode(v)) }

func encode(v any) func(io.Writer) error {
	return func(w io.Writer) error {
		encoder := json.NewEncoder(w)
		encoder.SetIndent("", "\t")
		return encoder.Encode(v)
	}
}

// Staged is the next content of a file, which is on the disk but not in its place yet.
type Staged struct{ path string }

// Stage is the first half of Save. After it, only the failure of a disk can keep Commit from replacing the file.
func Stage(path string, v any) (Staged, error) {
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err == nil {
		writeJSON := encode(v)
		err = stage(tempPath(path), func(f *os.File) error { return writeJSON(f) })
	}
	return Staged{path}, writeError(path, err)
}

// Commit replaces the file.
func (s Staged) Commit() error {
	err := commit(tempPath(s.path), s.path)
	return writeError(s.path, err)
}

// Discard leaves the file as it is.
func (s Staged) Discard() error { return os.Remove(tempPath(s.path)) }

// writeError adds the path to the error of a write. It returns nil for nil.
func writeError(path string, err error) error {
	if err != nil {
		return fmt.Errorf("writing %s: %w", path, err)
	}
	return nil
}

// Write replaces a file with the output of fn. It creates the directory if it is missing.
func Write(path string, fn func(io.Writer) error) error {
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err == nil {
		err = replace(path, func(f *os.File) error { return fn(f) })
	}
	return writeError(path, err)
}

// Replace replaces a file with data. Its mode is 0600, because it may contain a password.
func Replace(path string, data []byte) error {
	return replace(path, func(f *os.File) error {
		_, err := f.Write(data)
		return err
	})
}

// Install replaces or creates a file in one of the operator's directories. It leaves PATH.new alone, because that may
// be the operator's draft. An existing file keeps its owner, group and mode. A new one has the mode 0600.
func Install(path string, data []byte) error {
	info, err := os.Stat(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	next := path + ".haldir-new"
	err = stage(next, func(f *os.File) error {
		if _, err := f.Write(data); err != nil {
			return err
		}
		if info == nil { // the file is new
			return nil
		}
		user, group := fileowner.Of(info)
		chownErr := f.Chown(int(user), int(group))
		chmodErr := f.Chmod(info.Mode().Perm())
		return errors.Join(chownErr, chmodErr)
	})
	if err != nil {
		return err
	}
	return commit(next, path)
}

func replace(path string, fn func(*os.File) error) error {
	if err := stage(tempPath(path), fn); err != nil {
		return err
	}
	return commit(tempPath(path), path)
}

// stage writes the temporary file next.
func stage(next string, fn func(*os.File) error) error {
	// A file left by a crash may have a different mode, and opening a pipe could block.
	if err := os.Remove(next); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(next, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	err = fn(f)
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err != nil {
		return errors.Join(err, os.Remove(next))
	}
	return nil
}

// commit moves the temporary file next into its place.
func commit(next, path string) error {
	err := os.Rename(next, path)
	if errors.Is(err, syscall.EISDIR) || errors.Is(err, syscall.EEXIST) { // a directory is in its place
		_, err = SetAside(path)
		if err == nil {
			err = os.Rename(next, path)
		}
	}
	if err != nil {
		return errors.Join(err, os.Remove(next))
	}
	return syncFolder(filepath.Dir(path))
}

// Overwrite writes data over the content of a file, which works on a full disk. It returns an error
// if data is longer than the file. A crash during the call can damage the file.
func Overwrite(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	err = overwrite(f, data)
	return errors.Join(err, f.Close())
}

// overwrite is Overwrite for an open file.
func overwrite(f *os.File, data []byte) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	size := int64(len(data))
	if size > info.Size() {
		return syscall.ENOSPC
	}
	if _, err := f.WriteAt(data, 0); err != nil {
		return err
	}
	truncateErr := f.Truncate(size)
	return errors.Join(truncateErr, f.Sync())
}

// Remove removes a file, if it exists, and any unfinished replacement that a crash left behind.
func Remove(path string) error {
	removed := false
	for _, p := range []string{tempPath(path), path} {
		err := os.Remove(p)
		switch {
		case err == nil:
			removed = true
		case !errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("removing %s: %w", path, err)
		}
	}
	if !removed {
		return nil
	}
	return syncFolder(filepath.Dir(path))
}

// tempPath returns the name of the temporary file that holds the next content of a file.
func tempPath(path string) string { return path + ".new" }

// syncFolder writes the entries of a directory to the disk.
func syncFolder(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
