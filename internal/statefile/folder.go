package statefile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/problems"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// stuckTimeout is how long a read may take once the disk has not answered.
const stuckTimeout = 50 * time.Millisecond

// Folder is a directory of state files that reports their problems. It is safe for concurrent use.
type Folder struct {
	// Write replaces a file with a value as JSON, or removes the file if the value is nil. Tests replace it.
	Write func(path string, value any) error

	path     string
	slow     bool // the disk may be slow, so a goroutine writes the files in the background
	problems *problems.Set
	busy     syncx.Busy // shows how long the current write has been running

	mu      sync.Mutex    // guards the following, and the fields of all files
	stuck   bool          // the disk has not answered a read
	queue   []*entry      // the files whose latest value is not written yet, in the order of their last change
	writing *entry        // the file that is being written; nil if there is none
	written chan struct{} // closed and replaced after each write
}

// entry is the part of a File that does not depend on its type.
type entry struct {
	name    string
	unsaved problems.Kind // the problem to report if a write fails
	next    any           // while the entry is queued: the value to write, or nil to remove the file

	// These describe the last write.
	err   error
	ended time.Time
	took  time.Duration
}

// RunFolder returns a Folder for a directory in memory, such as /run/haldir. A file in it is written before File.Set
// returns.
func RunFolder(path string, p *problems.Set) *Folder {
	return &Folder{Write: saveOrRemove, path: path, problems: p, written: make(chan struct{})}
}

// StateFolder returns a Folder for a directory on a disk that may be slow or stuck. One goroutine writes its files in
// the background, in the order in which they were set.
func StateFolder(path string, p *problems.Set) *Folder {
	f := RunFolder(path, p)
	f.slow = true
	return f
}

func saveOrRemove(path string, value any) error {
	if value == nil {
		return Remove(path)
	}
	return Save(path, value)
}

// Path returns the path of a file in the directory.
func (f *Folder) Path(name string) string { return filepath.Join(f.path, name) }

// Timeout returns how long a read may take. It is short once the disk has not answered, so that a start does not wait
// for each file.
func (f *Folder) Timeout() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stuck {
		return stuckTimeout
	}
	return ReadTimeout
}

// NoteRead records the result of a read for Timeout.
func (f *Folder) NoteRead(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if errors.Is(err, ErrStuck) {
		f.stuck = true
	}
}

// SetAsideDamaged renames a damaged file, so that the process can run without it, and reports the consequence as a
// problem. It returns whether err was about a damaged file.
func (f *Folder) SetAsideDamaged(consequence string, err error) bool {
	damaged, ok := errors.AsType[*Damaged](err)
	if !ok {
		return false
	}
	f.NoteRead(err)
	if !errors.Is(err, ErrStuck) {
		err = damaged.SetAside()
	}
	unreadable := problems.Kind{
		Subject: damaged.Path,
		Log:     "ignoring an unreadable state file: " + consequence,
		Level:   slog.LevelError,
		After:   ": " + consequence,
	}
	f.problems.Set(unreadable, err)
	return true
}

// Stuck returns an error while a write has been running for WriteTimeout or longer.
func (f *Folder) Stuck() error {
	if f.busy.For() < WriteTimeout {
		return nil
	}
	return fmt.Errorf("writing to %s: %w", f.path, ErrStuck)
}

// Wait waits until all files are written. It returns ErrStuck if ctx ends first.
func (f *Folder) Wait(ctx context.Context) error {
	return f.await(ctx, f.idle)
}

// idle reports whether all files are written. The caller holds the mutex.
func (f *Folder) idle() bool { return f.writing == nil && len(f.queue) == 0 }

// await waits until done returns true, or returns ErrStuck if ctx ends first. It calls done with the mutex held.
func (f *Folder) await(ctx context.Context, done func() bool) error {
	for {
		f.mu.Lock()
		finished := done()
		written := f.written
		f.mu.Unlock()
		if finished {
			return nil
		}
		select {
		case <-written:
		case <-ctx.Done():
			return ErrStuck
		}
	}
}

// save queues the next value of a file. The caller must not hold the mutex.
func (f *Folder) save(e *entry, value any) {
	f.mu.Lock()
	wasIdle := f.idle()
	e.next = value
	f.queue = slices.DeleteFunc(f.queue, func(queued *entry) bool { return queued == e })
	f.queue = append(f.queue, e)
	f.mu.Unlock()
	switch {
	case !wasIdle: // the running call of work writes the value
	case f.slow:
		go f.work()
	default:
		f.work()
	}
}

// work writes files until none is queued.
func (f *Folder) work() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for len(f.queue) > 0 {
		e := f.queue[0]
		value := e.next
		f.writing = e
		f.queue = f.queue[1:]
		e.next = nil
		f.mu.Unlock()

		path := f.Path(e.name)
		began := time.Now()
		var err error
		f.busy.Do(func() { err = f.Write(path, value) })
		f.problems.Set(e.unsaved, err)

		f.mu.Lock()
		f.writing = nil
		e.err = err
		e.ended = time.Now()
		e.took = time.Since(began)
		close(f.written)
		f.written = make(chan struct{})
	}
}

// pending reports whether the latest value of a file is not written yet. The caller holds the mutex.
func (f *Folder) pending(e *entry) bool { return f.writing == e || slices.Contains(f.queue, e) }
