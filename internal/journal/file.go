package journal

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/haldir-lb/haldir/internal/statefile"
)

// maxFile bounds the size of a file, in octets.
const maxFile = 4 << 20

// file is two files: path, and its predecessor. Each line is an Event as JSON. Other lines are
// skipped, such as one that a crash cut off.
type file struct {
	path string
	open *os.File
	size int64
	torn bool // the last line may be incomplete
}

func predecessor(path string) string { return path + ".1" }

// Path returns the newest file of the journal in a state directory.
func Path(stateDir string) string { return filepath.Join(stateDir, "events.jsonl") }

// Read returns the events on disk, oldest first. It changes nothing, so it can read the journal of another
// process. If a file cannot be read, the events of the other one are returned with the error.
func Read(path string) ([]Event, error) {
	return read(path, func(err error) error { return err })
}

// read returns the events on disk, and sets damaged files aside.
func (f *file) read() ([]Event, error) {
	return read(f.path, func(err error) error {
		if damaged, ok := errors.AsType[*statefile.Damaged](err); ok && !errors.Is(err, statefile.ErrStuck) {
			return damaged.SetAside()
		}
		return err
	})
}

// read reads both files. It calls failed with the error of each existing file that cannot be read, and
// returns the results of these calls.
func read(path string, failed func(error) error) ([]Event, error) {
	var events []Event
	var errs []error
	for _, path := range []string{predecessor(path), path} {
		data, err := statefile.Read(path, statefile.ReadBound)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, failed(err))
		}
		for line := range bytes.SplitSeq(data, []byte("\n")) {
			var e Event
			if json.Unmarshal(line, &e) != nil || e.ID == 0 || len(events) > 0 && e.ID <= events[len(events)-1].ID {
				continue
			}
			events = append(events, e.cleaned())
			if len(events) >= 2*keep {
				events = append(events[:0], events[len(events)-keep:]...)
			}
		}
	}
	return events, errors.Join(errs...)
}

// append writes events and returns when they are on disk.
func (f *file) append(events []Event) error {
	var lines bytes.Buffer
	encoder := json.NewEncoder(&lines) // ends each value with a newline
	for i := range events {
		if err := encoder.Encode(&events[i]); err != nil {
			return err
		}
	}
	if err := f.prepare(int64(lines.Len())); err != nil {
		return err
	}
	data := lines.Bytes()
	if f.torn {
		data = append([]byte("\n"), data...)
	}
	n, err := f.open.Write(data)
	f.size += int64(n)
	f.torn = n > 0 && n < len(data) || n == 0 && f.torn
	if err == nil {
		err = f.open.Sync()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("writing events: %w", err), f.close())
	}
	return nil
}

// prepare opens the file, and starts a new one if more octets would not fit.
func (f *file) prepare(more int64) error {
	if err := f.reopen(); err != nil || f.size == 0 || f.size+more <= maxFile {
		return err
	}
	if err := f.close(); err != nil {
		return err
	}
	if err := os.Rename(f.path, predecessor(f.path)); err != nil {
		return err
	}
	return f.reopen()
}

// reopen opens the file unless it is open.
func (f *file) reopen() (err error) {
	if f.open != nil {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(f.path), 0o755); err != nil {
		return err
	}
	if f.open, err = os.OpenFile(f.path, os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o640); err != nil {
		return err
	}
	end := []byte{'\n'}
	if f.size, err = f.open.Seek(0, io.SeekEnd); err == nil && f.size > 0 {
		_, err = f.open.ReadAt(end, f.size-1)
	}
	if err != nil {
		return errors.Join(err, f.close())
	}
	f.torn = end[0] != '\n'
	return nil
}

func (f *file) close() error {
	if f.open == nil {
		return nil
	}
	err := f.open.Close()
	f.open = nil
	return err
}
