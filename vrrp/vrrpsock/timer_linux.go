package vrrpsock

import (
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/vrrp"
)

// timer is a timerfd. The Go runtime polls it like a socket, which avoids the delay of Go's timers.
type timer struct {
	fd   int // kept separately, because using it through os.File would allocate in each Set
	file *os.File
	c    chan time.Time
	sleep
}

func newTimer() vrrp.Timer {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return vrrp.NewTimer()
	}
	t := &timer{fd: fd, file: os.NewFile(uintptr(fd), "timer"), c: make(chan time.Time, 1), sleep: newSleep()}
	go t.run()
	return t
}

func (t *timer) run() {
	expirations := make([]byte, 8)
	for {
		if _, err := t.file.Read(expirations); err != nil {
			return // stopped
		}
		syncx.Offer(t.c, time.Now())
	}
}

func (t *timer) Set(at time.Time) {
	wait := max(time.Until(at), 1) // zero would stop the timer
	// This can only fail for invalid arguments.
	_ = unix.TimerfdSettime(t.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(wait))}, nil)
}

func (t *timer) C() <-chan time.Time { return t.c }

func (t *timer) Stop() { _ = t.file.Close() }

// sleep measures how long this machine was suspended. After a suspension the wall clock, which can be read without a
// system call, is ahead of the monotonic clock. But the wall clock also jumps when it is set, so Slept takes each
// jump only as a reason to measure again.
type sleep struct {
	began time.Time
	ahead time.Duration // how much the wall clock has gained on the monotonic clock since the start
	slept time.Duration
}

func newSleep() sleep {
	s := sleep{began: time.Now()}
	s.measure()
	return s
}

// Slept implements vrrp.Timer.
func (s *sleep) Slept() time.Duration {
	now := time.Now()
	ahead := now.Round(0).Sub(s.began.Round(0)) - now.Sub(s.began)
	if (ahead - s.ahead).Abs() >= vrrp.MinInterval {
		s.measure()
	}
	s.ahead = ahead
	return s.slept
}

// measure compares the clock that continues during a suspension with the one that stands still.
// A delay between the two readings makes the result smaller, never larger.
func (s *sleep) measure() {
	var boot unix.Timespec
	if unix.ClockGettime(unix.CLOCK_BOOTTIME, &boot) == nil {
		s.slept = time.Duration(boot.Nano()) - time.Since(s.began)
	}
}
