package vrrp

import (
	"time"

	"github.com/haldir-lb/haldir/internal/linux/alarm"
)

// Timer is a timer that also knows how long the host has been suspended. It must only be used from one goroutine.
type Timer interface {
	// Set makes the timer fire at this time, instead of any time that was set before.
	Set(at time.Time)
	// C receives a value when the timer fires, never too early. After Set, it might still receive one value for the
	// previous time.
	C() <-chan time.Time
	// Slept returns the total time that the host has been suspended, counted from an arbitrary fixed point. During a
	// suspension this timer and the clock of package time stand still.
	Slept() time.Duration
	// Stop stops the timer. The Speaker calls it when Run returns.
	Stop()
}

// NewTimer returns a Timer based on the Go runtime's timers. It can be a millisecond late, because the runtime waits
// for files and timers in whole milliseconds. It does not notice suspensions.
func NewTimer() Timer { return runtimeTimer{alarm.Runtime()} }

// runtimeTimer is the Timer that NewTimer returns. It never reports a suspension.
type runtimeTimer struct{ alarm.Timer }

func (runtimeTimer) Slept() time.Duration { return 0 }
