package alarm

import (
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// kernelTimer is a timerfd, which the Go runtime polls like a socket. Its system calls never block, so they are raw:
// an ordinary one would wake the runtime's monitor thread.
type kernelTimer struct {
	fd   uintptr // kept separately, because using it through os.File would allocate in each Set
	file *os.File
	c    chan time.Time
}

// Kernel returns a timer of the kernel, or one of the Go runtime if the kernel refuses. The runtime's timers fire up to
// a millisecond late, and its monitor thread spends that time waking up every 20 µs.
func Kernel() Timer {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return Runtime()
	}
	t := &kernelTimer{
		fd:   uintptr(fd),
		file: os.NewFile(uintptr(fd), "timer"),
		c:    make(chan time.Time, 1),
	}
	raw, _ := t.file.SyscallConn()          // fails only for a nil file
	go func() { _ = raw.Read(t.deliver) }() // returns after Stop
	return t
}

// deliver passes an expiry on, if there was one. It returns false, so that the runtime calls it after the next one.
func (t *kernelTimer) deliver(fd uintptr) bool {
	var expiries uint64
	_, _, errno := unix.RawSyscall(unix.SYS_READ, fd, uintptr(unsafe.Pointer(&expiries)), unsafe.Sizeof(expiries))
	if errno == 0 {
		syncx.Offer(t.c, time.Now())
	}
	return false
}

func (t *kernelTimer) Set(at time.Time) {
	wait := max(time.Until(at), 1) // zero would stop the timer
	setting := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(wait))}
	// This can only fail for invalid arguments.
	_, _, _ = unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, t.fd, 0, uintptr(unsafe.Pointer(&setting)), 0, 0, 0)
}

func (t *kernelTimer) C() <-chan time.Time { return t.c }

func (t *kernelTimer) Stop() { _ = t.file.Close() }
