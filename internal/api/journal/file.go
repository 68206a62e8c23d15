package journal

import (
	"bytes"
	"cmp"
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

// olderPath returns the older of the two files of a journal. Each line of both files is an Event as JSON. Other lines
// are skipped, such as one that a crash cut off.
func olderPath(path string) string { return path + ".1" }

// Path returns the newest file of the journal in a state directory.
func Path(stateDir string) string { return filepath.Join(stateDir, "events.jsonl") }

// Read returns the events on disk, oldest first. It changes nothing, so it can read the journal of another
// process. If a file cannot be read, the events of the other one are returned with the error.
func Read(path string) ([]Event, error) {
	onlyReport := func(err error) error { return err }
	return read(path, onlyReport)
}

// setAside renames a damaged file, unless its disk is stuck.
func setAside(err error) error {
	damaged, ok := errors.AsType[*statefile.Damaged](err)
	if ok && !errors.Is(err, statefile.ErrStuck) {
		return damaged.SetAside()
	}
	return err
}

// read reads both files. If a file exists but cannot be read, it passes the error to the function failed. It joins the
// errors that this function returns.
func read(path string, failed func(error) error) ([]Event, error) {
	var events []Event
	var errs []error
	for _, path := range []string{olderPath(path), path} {
		data, err := statefile.Read(path, statefile.ReadTimeout)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, failed(err))
		}
		for line := range bytes.SplitSeq(data, []byte("\n")) {
			var e Event
			if err := json.Unmarshal(line, &e); err != nil || e.ID == 0 {
				continue
			}
			outOfOrder := len(events) > 0 && e.ID <= events[len(events)-1].ID
			if outOfOrder {
				continue
			}
			events = append(events, e.Cleaned())
			if len(events) >= 2*MaxEvents { // drop old events in batches, to limit both memory and copying
				newest := events[len(events)-MaxEvents:]
				events = append(events[:0], newest...)
			}
		}
	}
	return events, errors.Join(errs...)
}

// store appends events to the newest file, and returns when they are on disk.
func store(path string, events []Event) error {
	var lines bytes.Buffer
	encoder := json.NewEncoder(&lines) // ends each value with a newline
	for i := range events {
		if err := encoder.Encode(&events[i]); err != nil {
			return err
		}
	}

	f, err := open(path, int64(lines.Len()))
	if err != nil {
		return err
	}
	defer f.Close()
	err = endLine(f)
	if err == nil {
		_, err = lines.WriteTo(f)
	}
	syncErr := f.Sync()
	if err := cmp.Or(err, syncErr); err != nil {
		return fmt.Errorf("writing events: %w", err)
	}
	return nil
}

// open opens the newest file, or starts a new one if the next write would not fit. The parameter writeSize is the size
// of that write, in octets.
func open(path string, writeSize int64) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	info, err := os.Stat(path)
	hasContent := err == nil && info.Size() > 0
	full := hasContent && info.Size()+writeSize > maxFile
	if full {
		if err := os.Rename(path, olderPath(path)); err != nil {
			return nil, err
		}
	}
	return os.OpenFile(path, os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o640)
}

// endLine ends the last line of a file if a crash or a full disk has cut it off.
func endLine(f *os.File) error {
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil || size == 0 {
		return err
	}
	last := make([]byte, 1)
	if _, err := f.ReadAt(last, size-1); err != nil {
		return err
	}
	if last[0] != '\n' {
		_, err = f.WriteString("\n")
	}
	return err
}
