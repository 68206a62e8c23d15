// Package alarm has the timers of loops that wake up many times a second, for years.
package alarm

import (
	"context"
	"time"
)

// Timer is a timer for one goroutine.
type Timer interface {
	// Set makes the timer fire at this time, instead of any time that was set before.
	Set(at time.Time)
	// C receives a value when the timer fires, never too early. After Set, it might still receive one value for the
	// previous time.
	C() <-chan time.Time
	// Stop ends the timer. It must not be used afterward.
	Stop()
}

// Sleep waits for d with a timer. If ctx ends first, it returns the cause.
func Sleep(ctx context.Context, t Timer, d time.Duration) error {
	until := time.Now().Add(d)
	for time.Now().Before(until) { // the timer may still fire for an earlier time
		t.Set(until)
		select {
		case <-t.C():
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// Runtime returns a timer of the Go runtime, which also follows the fake time of a test.
func Runtime() Timer {
	t := time.NewTimer(0)
	t.Stop()
	return runtimeTimer{t}
}

type runtimeTimer struct{ timer *time.Timer }

func (t runtimeTimer) Set(at time.Time)    { t.timer.Reset(time.Until(at)) }
func (t runtimeTimer) C() <-chan time.Time { return t.timer.C }
func (t runtimeTimer) Stop()               { t.timer.Stop() }
