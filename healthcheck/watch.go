package healthcheck

import (
	"context"
	"time"
)

// A Watch waits for an event that may make a check's result outdated, such as the exit of a process. The Runner then
// checks the target right away, instead of at the end of its interval.
//
// Watches are compared with ==, and the Runner keeps waiting for as long as the results carry the same one.
type Watch interface {
	// Wait returns nil when the event has happened. It returns an error if it can't wait for it, or when ctx is done.
	Wait(ctx context.Context) error
}

// earlyBurst is how many checks in a row a target's watches may bring forward, as when a server's processes exit one
// after the other. Beyond that, they get one in each interval, so that constant events can at most double the load.
const earlyBurst = 8

// watching is the state of a target's Watch.
type watching struct {
	watch  Watch // nil if there's none, or if its event has happened
	cancel func()
	// repaidAt is when the early checks so far will have averaged out to one in each interval.
	repaidAt time.Time
}

func (w *watching) stop() {
	if w.cancel != nil {
		w.cancel()
	}
	w.watch, w.cancel = nil, nil
}

// hurry makes the next check of e due now, because the event of a watch has happened.
func (s *scheduler) hurry(now time.Time, e *entry, watch Watch) {
	w := &e.watching
	if w.watch != watch {
		return
	}
	w.stop() // a running check that returns the same watch starts it again, and so learns of the event
	if w.repaidAt.Before(now) {
		w.repaidAt = now
	}
	if e.state == idle && !e.target.Polled && w.repaidAt.Sub(now) < earlyBurst*e.target.Every {
		w.repaidAt = w.repaidAt.Add(e.target.Every)
		s.timers.Set(e, now)
	}
}
