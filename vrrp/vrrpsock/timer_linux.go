package vrrpsock

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/alarm"
	"github.com/haldir-lb/haldir/vrrp"
)

// timer implements vrrp.Timer with a kernel timer (timerfd), and detects when the host has been suspended.
type timer struct {
	alarm.Timer
	sleep
}

func newTimer() vrrp.Timer { return &timer{Timer: alarm.Kernel(), sleep: newSleep()} }

// sleep measures how long this host has been suspended. A suspension puts the wall clock ahead of the monotonic clock,
// which can be detected without a system call. But the wall clock also jumps when it's set, so Slept only treats a jump
// as a reason to measure again.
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

// measure updates s.slept by comparing CLOCK_BOOTTIME, which keeps running during a suspension, with the monotonic
// clock, which doesn't. A delay between the two readings can only make the result smaller.
func (s *sleep) measure() {
	var boot unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &boot); err != nil {
		return // keep the last result
	}
	sinceBoot := time.Duration(boot.Nano())
	s.slept = sinceBoot - time.Since(s.began)
}
