package nldump

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// closingGroups has the bits of SKNLGRP_INET_TCP_DESTROY and SKNLGRP_INET6_TCP_DESTROY.
const closingGroups = 1<<0 | 1<<2

// Closings is a queue of the TCP sockets that the kernel has closed, as ss --events shows them. It holds a few hundred,
// and never wakes this process.
type Closings struct{ fd int }

// QueueClosings starts a queue.
func QueueClosings() (*Closings, error) {
	const kind = unix.SOCK_RAW | unix.SOCK_CLOEXEC | unix.SOCK_NONBLOCK
	fd, err := unix.Socket(unix.AF_NETLINK, kind, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: closingGroups}); err != nil {
		return nil, errors.Join(os.NewSyscallError("bind", err), unix.Close(fd))
	}
	return &Closings{fd: fd}, nil
}

// End closes the queue. It returns the sockets in it, and whether it has overflowed.
func (c *Closings) End() (closed []Socket, overflowed bool) {
	defer unix.Close(c.fd)
	const limit = 1000     // a busy host fills the queue while it is read
	var message [2048]byte // each datagram has one
	for range limit {
		n, err := unix.Read(c.fd, message[:])
		switch {
		case errors.Is(err, unix.ENOBUFS):
			overflowed = true
		case err != nil: // the queue is empty
			return closed, overflowed
		case n >= unix.SizeofNlMsghdr+socketSize:
			closed = append(closed, decodeSocket(message[unix.SizeofNlMsghdr:n]))
		}
	}
	return closed, true
}
