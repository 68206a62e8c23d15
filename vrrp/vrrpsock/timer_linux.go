package vrrpsock

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/util/alarm"
	"github.com/haldir-lb/haldir/vrrp"
)

// timer is a timer of the kernel that also notices suspensions.
type timer struct {
	alarm.Timer
	sleep
}

func newTimer() vrrp.Timer { return &timer{Timer: alarm.Kernel(), sleep: newSleep()} }

// sleep measures how long this machine was suspended. After a suspension the wall clock, which can be read without a
// system call, is ahead of the monotonic clock. But the wall clock also jumps when it is set, so Slept takes each
// jump only as a reason to measure again.
type sleep struct {
	began time.Time
	ahead time.Duration // how much the wall clock has gained on the monotonic clock since the start
	slept time.Duration // the result of the last measurement
}

func newSleep() sleep {
	s := sleep{began: time.Now()}
	s.measure()
	return s
}

// Slept implements vrrp.Timer.
func (s *sleep) Slept() time.Duration {
	now := time.Now()
	wall := now.Round(0).Sub(s.began.Round(0)) // Round(0) removes the monotonic reading
	monotonic := now.Sub(s.began)
	ahead := wall - monotonic
	jump := ahead - s.ahead
	if jump.Abs() >= vrrp.MinInterval {
		s.measure()
	}
	s.ahead = ahead
	return s.slept
}

// measure compares the clock that continues during a suspension with the one that stands still.
// A delay between the two readings makes the result smaller, never larger.
func (s *sleep) measure() {
	var boot unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &boot); err != nil {
		return // keep the last result
	}
	sinceBoot := time.Duration(boot.Nano())
	s.slept = sinceBoot - time.Since(s.began)
}
