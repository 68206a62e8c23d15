package vrrp

import (
	"time"

	"github.com/haldir-lb/haldir/internal/util/alarm"
)

// Timer is a timer that also knows when the machine was suspended. It is for one goroutine.
type Timer interface {
	// Set makes the timer fire at this time, instead of any time that was set before.
	Set(at time.Time)
	// C receives a value when the timer fires, never too early. After Set, it might still receive one value for the
	// previous time.
	C() <-chan time.Time
	// Slept returns the total time that the machine has been suspended, counted from an arbitrary fixed point. During
	// a suspension this timer and the clock of package time stand still.
	Slept() time.Duration
	Stop()
}

// NewTimer returns a timer of the Go runtime. The timer can be a millisecond late, because the
// runtime waits for files and timers in whole milliseconds. It does not notice suspensions.
func NewTimer() Timer { return runtimeTimer{alarm.Runtime()} }

type runtimeTimer struct{ alarm.Timer }

func (runtimeTimer) Slept() time.Duration { return 0 }
