package supervisor

import (
	"time"

	"golang.org/x/sys/unix"
)

// Monotonic returns the time of a clock that all processes of this host share and that is never set.
func Monotonic() time.Duration { return read(unix.CLOCK_MONOTONIC) }

// Uptime returns the time since this host booted.
func Uptime() time.Duration { return read(unix.CLOCK_BOOTTIME) }

func read(clock int32) time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(clock, &now) // it cannot fail
	return time.Duration(now.Nano())
}
