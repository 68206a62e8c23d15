// Package pidfd examines and waits for processes that aren't our children.
package pidfd

import (
	"context"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// AwaitExit waits until a process has exited, without tying up a thread. It fails before Linux 5.3.
func AwaitExit(ctx context.Context, pid int) error {
	fd, err := unix.PidfdOpen(pid, 0)
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err != nil {
		return err
	}
	err = unix.SetNonblock(fd, true) // so that the runtime's poller takes it
	file := os.NewFile(uintptr(fd), "pidfd")
	defer func() { _ = file.Close() }()
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = file.Close() })()
	raw, err := file.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Read(func(fd uintptr) (exited bool) {
		for {
			ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
			if !errors.Is(err, unix.EINTR) {
				return ready > 0
			}
		}
	})
}

// LacksSession reports whether a process belongs to no session, like a kernel thread. Asking is far quicker than
// reading the process's files.
func LacksSession(pid int) bool {
	session, err := unix.Getsid(pid)
	return err == nil && session == 0
}
