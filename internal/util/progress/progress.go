// Package progress limits how long work may stand still, however long it takes in all.
package progress

import (
	"context"
	"sync/atomic"
	"time"
)

// Watch is a context that ends with context.DeadlineExceeded when Made has not been called with it for some time.
type Watch struct {
	context.Context
	began time.Time
	last  atomic.Int64 // the time from began to the last progress
}

type watchKey struct{}

// WithTimeout returns a Watch that ends after this long without progress. The caller must call stop.
func WithTimeout(parent context.Context, timeout time.Duration) (w *Watch, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	w = &Watch{began: time.Now()}
	w.Context = context.WithValue(ctx, watchKey{}, w)
	var check func()
	check = func() {
		left := timeout - w.Still(time.Now())
		if left > 0 && ctx.Err() == nil {
			time.AfterFunc(left, check)
			return
		}
		cancel(context.DeadlineExceeded)
	}
	first := time.AfterFunc(timeout, check)
	return w, func() {
		first.Stop()
		cancel(nil)
	}
}

// Err implements context.Context.
func (w *Watch) Err() error { return context.Cause(w.Context) }

// Still returns how long there has been no progress.
func (w *Watch) Still(now time.Time) time.Duration {
	return w.Age(now) - time.Duration(w.last.Load())
}

// Age returns the time since the Watch was made.
func (w *Watch) Age(now time.Time) time.Duration { return now.Sub(w.began) }

// Made tells the Watch from which a context is derived that the work has advanced. Without one it does nothing.
func Made(ctx context.Context) {
	if w, watched := ctx.Value(watchKey{}).(*Watch); watched {
		w.last.Store(int64(w.Age(time.Now())))
	}
}
