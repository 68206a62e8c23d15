// Package logqueue keeps a process from waiting for its log. Lines wait in memory, and another goroutine writes them.
package logqueue

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// capacity is how many bytes may wait, about 10,000 lines.
	capacity = 2 << 20
	// atomicWrite is PIPE_BUF. The kernel does not mix a write of this size with those of other processes.
	atomicWrite = 4096
)

// ErrBlocked means that the lines were not written in time.
var ErrBlocked = errors.New("the log accepts no lines")

// Queue is an io.Writer that never blocks or fails. It drops lines if it is full, or if they cannot be written. It is
// safe for concurrent use.
type Queue struct {
	out     io.Writer
	report  func(dropped int)
	writing syncx.Busy // shows how long the current call of out.Write or report has been running

	mu      sync.Mutex    // guards the following
	lines   []byte        // the queued lines
	dropped int           // the number of dropped lines that were not reported yet
	idle    chan struct{} // closed when the writing goroutine ends; nil if there is none
}

// New returns a queue for out. When out accepts lines again after some were dropped, the writing goroutine calls
// report, which may write to out.
func New(out io.Writer, report func(dropped int)) *Queue {
	return &Queue{out: out, report: report}
}

// Write queues one line, which ends with a newline.
func (q *Queue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) >= capacity {
		q.dropped++
		return len(line), nil
	}
	q.lines = append(q.lines, line...)
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.work()
	}
	return len(line), nil
}

// Flush waits until no line is queued. The time for which a write has already been blocked counts toward the timeout.
func (q *Queue) Flush(timeout time.Duration) error {
	q.mu.Lock()
	idle := q.idle
	q.mu.Unlock()
	if idle == nil {
		return nil
	}
	remaining := timeout - q.writing.For()
	ctx, cancel := context.WithTimeout(context.Background(), remaining)
	defer cancel()
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return ErrBlocked
	}
}

// work writes lines until none is queued.
func (q *Queue) work() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.lines) > 0 {
		lines := q.lines
		dropped := q.dropped
		q.lines = nil
		q.dropped = 0
		q.mu.Unlock()
		unreported := q.deliver(lines, dropped)
		q.mu.Lock()
		q.dropped += unreported
	}
	close(q.idle)
	q.idle = nil
}

// deliver writes lines, and then reports the number of dropped lines. If a write fails, it reports nothing, and returns
// that number plus the number of lines that it could not write.
func (q *Queue) deliver(lines []byte, dropped int) (unreported int) {
	for len(lines) > 0 {
		batch := firstLines(lines)
		var written int
		var err error
		q.writing.Do(func() { written, err = q.out.Write(batch) })
		if err != nil {
			unwritten := bytes.Count(lines[written:], []byte("\n"))
			return dropped + unwritten
		}
		lines = lines[written:]
	}
	if dropped > 0 {
		q.writing.Do(func() { q.report(dropped) })
	}
	return 0
}

// firstLines returns as many whole lines as fit into an atomic write, but at least one.
func firstLines(lines []byte) []byte {
	fitting := lines[:min(len(lines), atomicWrite)]
	end := bytes.LastIndexByte(fitting, '\n')
	if end < 0 {
		end = bytes.IndexByte(lines, '\n')
	}
	if end < 0 {
		return lines
	}
	return lines[:end+1]
}
