package journal

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// MaxEvents is the maximum number of events in memory.
const MaxEvents = 4096

// Journal is safe for concurrent use.
type Journal struct {
	path    string                                  // of the newest file
	store   func(path string, events []Event) error // tests replace it
	writing syncx.Busy                              // measures how long the current write has been running

	mu      sync.Mutex
	events  []Event       // guarded by mu: the newest events, at most MaxEvents, sorted by ID
	last    uint64        // guarded by mu: the newest ID
	earlier uint64        // guarded by mu: the newest ID of earlier runs
	written uint64        // guarded by mu: the newest ID on disk
	lost    uint64        // guarded by mu: the number of events that were dropped before they were written
	problem string        // guarded by mu: the error of the last write; empty if that succeeded
	damage  string        // guarded by mu: why earlier events could not be read; empty if they could
	changed chan struct{} // guarded by mu; closed and replaced with each event
	tried   chan struct{} // guarded by mu; closed and replaced after each write

	wake     chan struct{} // wakes the goroutine run when there is a new event
	recalled chan struct{} // closed when reading the earlier events has ended
	stop     chan struct{} // closed by Close
	stopped  chan struct{} // closed when run has returned
	stopOnce sync.Once
}

// New returns a journal whose newest file is path. It does not access the disk before Start.
func New(path string) *Journal {
	return &Journal{
		path:     path,
		store:    store,
		changed:  make(chan struct{}),
		tried:    make(chan struct{}),
		wake:     make(chan struct{}, 1),
		recalled: make(chan struct{}),
		stop:     make(chan struct{}),
		stopped:  make(chan struct{}),
	}
}

// Start starts the goroutine that reads the earlier events and writes new ones.
func (j *Journal) Start() { go j.run() }

// Add records an event and assigns its ID. It never waits for the disk.
func (j *Journal) Add(e Event) {
	e = e.Cleaned()
	j.mu.Lock()
	// An ID is the time in microseconds, so that IDs increase across restarts. It is raised if necessary to be unique.
	microseconds := uint64(e.At.UnixMicro())
	e.ID = max(microseconds, j.last+1)
	j.last = e.ID
	j.events = append(j.events, e)
	if excess := len(j.events) - MaxEvents; excess > 0 {
		for _, gone := range j.events[:excess] {
			if gone.ID > j.written {
				j.lost++
			}
		}
		j.events = j.events[excess:] // no copy, which would delay a takeover of many routers
	}
	close(j.changed)
	j.changed = make(chan struct{})
	j.mu.Unlock()
	syncx.Wake(j.wake)
}

// After returns the events in memory that have an ID above id and are not older than the time since. It also returns a
// channel that is closed when the next event is added.
func (j *Journal) After(id uint64, since time.Time) ([]Event, <-chan struct{}) {
	j.mu.Lock()
	defer j.mu.Unlock()
	wanted := func(e Event) bool {
		tooOld := e.At.Before(since)
		return e.ID > id && !tooOld
	}
	return slicesx.Filter(j.events, wanted), j.changed
}

// Earlier returns the events in memory that earlier processes have recorded. Wait for Recalled first.
func (j *Journal) Earlier() []Event {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slicesx.Filter(j.events, func(e Event) bool { return e.ID <= j.earlier })
}

// Newest returns the ID of the newest event in memory that matches, or 0. matches must not use the journal.
func (j *Journal) Newest(matches func(Event) bool) uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range slices.Backward(j.events) {
		if matches(e) {
			return e.ID
		}
	}
	return 0
}

// Recalled returns a channel that is closed when the events of earlier runs are in memory, or cannot
// be read.
func (j *Journal) Recalled() <-chan struct{} { return j.recalled }

// Trouble returns why events cannot be read or written, or "" if they can. It also returns the number of events that
// were never written.
func (j *Journal) Trouble() (string, uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.writing.For() >= statefile.WriteTimeout {
		return fmt.Sprintf("writing %s: %v", j.path, statefile.ErrStuck), j.lost
	}
	return cmp.Or(j.problem, j.damage), j.lost
}

// Wait waits until the events so far are on the disk, or a write has failed. It returns statefile.ErrStuck if ctx ends
// first.
func (j *Journal) Wait(ctx context.Context) error {
	j.mu.Lock()
	last := j.last
	j.mu.Unlock()
	for {
		j.mu.Lock()
		failed := j.problem != "" && j.writing.For() == 0 // the last write failed, and no other is running
		done := failed || j.written >= last
		tried := j.tried
		j.mu.Unlock()
		if done {
			return nil
		}
		select {
		case <-tried:
		case <-ctx.Done():
			return statefile.ErrStuck
		}
	}
}

// Close writes the remaining events. It gives up after the bound, because a disk may be stuck.
func (j *Journal) Close(bound time.Duration) {
	j.stopOnce.Do(func() { close(j.stop) })
	select {
	case <-j.stopped:
	case <-time.After(bound):
	}
}

// recall inserts the events of earlier runs before those of this run. It raises the IDs of this run if the clock was
// set back in the meantime. If some earlier events are missing, err is the reason.
func (j *Journal) recall(earlier []Event, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err != nil {
		j.damage = "earlier events are missing: " + err.Error()
	}
	if len(earlier) > 0 {
		j.raiseIDsAbove(earlier[len(earlier)-1].ID)
	}
	if excess := len(earlier) + len(j.events) - MaxEvents; excess > 0 {
		earlier = earlier[excess:]
	}
	if len(earlier) > 0 {
		newestOnDisk := earlier[len(earlier)-1].ID
		j.earlier = newestOnDisk
		j.written = max(j.written, newestOnDisk)
		j.last = max(j.last, newestOnDisk)
	}
	j.events = append(slices.Clip(earlier), j.events...)
}

// raiseIDsAbove raises the IDs of the events in memory, so that all are above id. The caller holds mu.
func (j *Journal) raiseIDsAbove(id uint64) {
	if len(j.events) == 0 || j.events[0].ID > id {
		return
	}
	offset := id + 1 - j.events[0].ID
	for i := range j.events {
		j.events[i].ID += offset
	}
	j.last += offset
}

// The pause after a failed write doubles from minRetryPause to maxRetryPause.
const (
	minRetryPause = time.Second
	maxRetryPause = time.Minute
)

// run reads the earlier events, and then writes new ones until Close. It is the only goroutine that uses the files.
func (j *Journal) run() {
	defer close(j.stopped)
	earlier, err := read(j.path, setAside)
	j.recall(earlier, err)
	close(j.recalled)

	pause := minRetryPause
	for {
		added := j.wake
		var retry <-chan time.Time
		succeeded := j.write()
		if succeeded {
			pause = minRetryPause
		} else {
			added = nil // new events do not shorten the pause
			retry = time.After(pause)
			pause = min(2*pause, maxRetryPause)
		}
		select {
		case <-j.stop:
			j.write()
			return
		case <-added:
		case <-retry:
		}
	}
}

// write writes the new events to the disk, and reports whether that succeeded.
func (j *Journal) write() bool {
	events, _ := j.After(j.written, time.Time{}) // only this goroutine changes written
	if len(events) == 0 {
		return true
	}
	var err error
	j.writing.Do(func() { err = j.store(j.path, events) })
	j.mu.Lock()
	defer j.mu.Unlock()
	close(j.tried)
	j.tried = make(chan struct{})
	if err != nil {
		j.problem = err.Error()
		return false
	}
	newest := events[len(events)-1]
	j.written = max(j.written, newest.ID)
	j.problem = ""
	return true
}
