package statefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
	"time"
)

const (
	// ReadTimeout is how long a disk may take to answer.
	ReadTimeout = 2 * time.Second
	// WriteTimeout is how long a write may take before the disk counts as stuck.
	WriteTimeout = 10 * time.Second
	// maxSize bounds a file, in octets. The largest file holds the texts of a configuration.
	maxSize = 64 << 20
)

// ErrStuck is wrapped by the errors of a disk that does not answer in time.
var ErrStuck = errors.New("the disk does not answer")

// Damaged reports a file that exists but cannot be used. Its content is never guessed: that could
// claim objects that haldir does not own, or forget an order of an operator.
type Damaged struct {
	Path string
	Err  error
}

func (d *Damaged) Error() string { return fmt.Sprintf("reading %s: %v", d.Path, d.Err) }
func (d *Damaged) Unwrap() error { return d.Err }

// SetAside renames the file, so that a new one can take its place. It returns d, wrapped in an error that mentions the
// new name.
func (d *Damaged) SetAside() error {
	kept, err := Within(ReadTimeout, func() (string, error) { return SetAside(d.Path) })
	if err != nil {
		return fmt.Errorf("%w; it could not be renamed: %w", d, err)
	}
	return fmt.Errorf("%w; the file is kept as %s", d, kept)
}

// maxAsideNames bounds how many names SetAside tries for a damaged file. It needs a further name if the file cannot
// replace one that was set aside earlier.
const maxAsideNames = 9

// SetAside renames the file or directory at path and returns the new name. It replaces an older damaged
// file, but not a directory.
func SetAside(path string) (kept string, err error) {
	for i := range maxAsideNames {
		kept = path + ".damaged"
		if i > 0 {
			kept = fmt.Sprintf("%s.%d", kept, i+1)
		}
		err = os.Rename(path, kept)
		otherType := errors.Is(err, syscall.EISDIR) || errors.Is(err, syscall.ENOTDIR)
		occupied := errors.Is(err, syscall.ENOTEMPTY) || errors.Is(err, syscall.EEXIST)
		if !otherType && !occupied {
			break
		}
	}
	return kept, err
}

// Read returns the content of a file. The error is fs.ErrNotExist if the file is missing, and
// Damaged in all other cases, such as a directory at this path or a disk that does not answer in time.
func Read(path string, timeout time.Duration) ([]byte, error) {
	data, err := Within(timeout, func() ([]byte, error) { return read(path) })
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, &Damaged{path, err}
	}
	return data, err
}

func read(path string) ([]byte, error) {
	info, err := os.Stat(path) // opening a pipe would wait for its writer
	if err != nil {
		return nil, cause(err)
	}
	if !info.Mode().IsRegular() {
		return nil, errors.New("it is not a regular file")
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, cause(err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxSize+1))
	if err == nil && len(data) > maxSize {
		err = fmt.Errorf("it is larger than %d MiB", maxSize>>20)
	}
	return data, cause(err)
}

// cause returns err without the path, which Damaged already has.
func cause(err error) error {
	if errors.Is(err, syscall.ENOTDIR) {
		return fs.ErrNotExist // its directory does not exist
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return e.Err
	}
	return err
}

// Within runs fn and waits for it, but no longer than timeout. A system call on a stuck disk cannot be
// canceled, so its goroutine stays behind.
func Within[T any](timeout time.Duration, fn func() (T, error)) (T, error) {
	type answer struct {
		value T
		err   error
	}
	done := make(chan answer, 1)
	go func() {
		value, err := fn()
		done <- answer{value, err}
	}()
	select {
	case a := <-done:
		return a.value, a.err
	case <-time.After(timeout):
		var none T
		return none, ErrStuck
	}
}

// Load fills v from a JSON file. It leaves v unchanged if the file is missing or Damaged. A missing file is not an
// error.
func Load[T any](path string, v *T) error { return LoadWithin(ReadTimeout, path, v) }

// LoadWithin is Load with a different timeout than ReadTimeout.
func LoadWithin[T any](timeout time.Duration, path string, v *T) error {
	data, err := Read(path, timeout)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	next := *v
	if err := json.Unmarshal(data, &next); err != nil {
		return &Damaged{path, err}
	}
	*v = next
	return nil
}
