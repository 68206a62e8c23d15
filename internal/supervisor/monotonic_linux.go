package supervisor

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Monotonic returns the time of a clock that all processes of this host share and that is never set.
func Monotonic() time.Duration { return readClock(unix.CLOCK_MONOTONIC) }

// Uptime returns the time since this host booted.
func Uptime() time.Duration { return readClock(unix.CLOCK_BOOTTIME) }

func readClock(clock int32) time.Duration {
	var now unix.Timespec
	// The call cannot fail. It is raw, so that a heartbeat does not wake the runtime's monitor thread.
	_, _, _ = unix.RawSyscall(unix.SYS_CLOCK_GETTIME, uintptr(clock), uintptr(unsafe.Pointer(&now)), 0)
	return time.Duration(now.Nano())
}
