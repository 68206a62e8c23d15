package director

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// The director exchanges messages with the supervisor, the speaker and the checker.

var errUnknownKind = errors.New("unknown kind")

// errNoAnswer means that the speaker or checker didn't answer in time. Its text is meant to follow the process's name.
var errNoAnswer = errors.New("does not answer")

// send sends a message to another of this node's processes, and logs a warning if that fails.
func send(to supervisor.Link, log *slog.Logger, kind, key string, body any) {
	if err := to.Send(kind, key, body); err != nil {
		log.Warn("cannot send to another process", "kind", kind, "error", err)
	}
}

// logRefused logs that a message from the named process couldn't be handled. It does nothing if err is nil.
func logRefused(log *slog.Logger, from string, m supervisor.Message, err error) {
	if err != nil {
		log.Warn("message refused", "from", from, "kind", m.Kind, "error", err)
	}
}

// requests matches answers from the speaker or checker to the goroutines that are waiting for them. It belongs to the
// loop, except for await.
type requests[T any] struct {
	waiting map[uint64]chan T // maps the ID of each open request to the channel for its answer
	lastID  uint64
}

// newID returns the ID for a new request.
func (r *requests[T]) newID() uint64 {
	r.lastID++
	return r.lastID
}

// answer passes an answer to the goroutine that's waiting for the request with this ID, if there is one.
func (r *requests[T]) answer(id uint64, answer T) {
	if waiter, ok := r.waiting[id]; ok {
		delete(r.waiting, id)
		waiter <- answer
	}
}

// await sends a request to another process and waits up to timeout for the answer. It calls request on the loop, which
// has to send the message and return its ID. process is the name to use in errors. await must not run on the loop.
func (r *requests[T]) await(
	ctx context.Context, l *eventLoop, process string, timeout time.Duration, request func() uint64,
) (answer T, err error) {
	answered := make(chan T, 1)
	var id uint64
	err = l.do(ctx, func() {
		id = request()
		if r.waiting == nil {
			r.waiting = make(map[uint64]chan T)
		}
		r.waiting[id] = answered
	})
	if err != nil {
		return answer, fmt.Errorf("asking the director process: %w", err)
	}
	select {
	case answer = <-answered:
		return answer, nil
	case <-time.After(timeout):
		// Remove the request even if the client has disconnected.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
		defer cancel()
		_ = l.do(ctx, func() { delete(r.waiting, id) })
		return answer, fmt.Errorf("the %s %w", process, errNoAnswer)
	}
}

// handleSupervisorMessage handles a message from the supervisor, which only ever sends the list of its child processes.
func (d *Director) handleSupervisorMessage(m supervisor.Message) {
	if m.Kind != supervisor.KindChildren {
		logRefused(d.Log, "supervisor", m, errUnknownKind)
		return
	}
	err := supervisor.Handle(m, d.recordChildren)
	logRefused(d.Log, "supervisor", m, err)
}

// recordChildren stores the supervisor's list of this node's processes, and adds a journal event for each one that has
// been restarted since the last list.
func (d *Director) recordChildren(children supervisor.Children) {
	for _, c := range children.Children {
		last := d.children.Of(c.Role)
		seenBefore := !last.Since.IsZero()
		if seenBefore && c.Restarts > last.Restarts {
			d.record(journal.Event{
				At:      c.Since,
				Kind:    journal.KindProcess,
				Subject: string(c.Role),
				To:      "restarted",
				Reason:  c.LastExit,
				Detail:  fmt.Sprintf("it was down for %v", c.Down.Round(time.Millisecond)),
			})
		}
	}
	d.children = children
}
