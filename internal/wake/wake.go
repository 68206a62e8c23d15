// Package wake provides an interruptible sleep, a loop that retries and logs each error once, and a wake-up that never blocks.
package wake

import (
	"context"
	"log/slog"
	"time"
)

// After waits for d. If ctx ends first, it returns the cause.
func After(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Retry calls run until ctx ends. After an error it waits for a second, and logs the error if it differs from the last one.
func Retry(ctx context.Context, log *slog.Logger, what string, run func(context.Context) error) {
	var last LastError
	for ctx.Err() == nil {
		err := run(ctx)
		if err == nil {
			continue
		}
		if last.Record(err) {
			log.Warn(what+" failed; retrying", "error", err)
		}
		_ = After(ctx, time.Second)
	}
}

// LastError is the error of the last attempt at something that is repeated. It is empty after a success.
type LastError string

// Record records the result of an attempt. It reports whether err is an error that differs from the last one, so that
// the caller can log each error once.
func (e *LastError) Record(err error) (isNew bool) {
	before := *e
	if *e = ""; err != nil {
		*e = LastError(err.Error())
	}
	return *e != "" && *e != before
}

// Up wakes the receiver of c, now or when it next receives. The channel must have a buffer of one.
func Up(c chan<- struct{}) { Offer(c, struct{}{}) }

// Offer queues a value unless the queue is full, and reports whether it did.
func Offer[T any](queue chan<- T, value T) bool {
	select {
	case queue <- value:
		return true
	default:
		return false
	}
}
