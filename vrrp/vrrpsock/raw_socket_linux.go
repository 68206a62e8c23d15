package vrrpsock

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

// rawSocket is a socket that wakes the Go runtime only when there are packets to receive. The runtime's poller would
// also wait until the socket can send again, so the kernel would wake the poller after every sent advert. Such a
// wake-up costs as much as sending the advert. Instead, the socket has an epoll instance of its own, only for
// received packets, and the runtime polls that instance.
//
// That instance reports a socket only once for each Wait. Otherwise each packet of a flood would
// wake the runtime, even while no goroutine waits.
//
// The system calls made for each advert never block, so they use unix.RawSyscall6. An ordinary system call would wake
// the runtime's monitor thread, which then wakes up every 20 µs until the process is idle again.
type rawSocket struct {
	file       *os.File
	ready      *os.File                 // the epoll instance
	poll       syscall.RawConn          // gives access to the descriptor of ready
	isReadable func(epoll uintptr) bool // the readable method, bound once to avoid allocating
	events     [2]unix.EpollEvent       // room for this socket and an earlySocket
	reported   int                      // how many events the last Wait has filled
}

// Wait implements vrrp.Port.
func (p *port) Wait() error {
	if err := p.socket.poll.Read(p.socket.isReadable); err != nil {
		return fmt.Errorf("receiving on %s: %w", p.ifname, net.ErrClosed)
	}
	return nil
}

// readable polls the epoll instance without blocking, and reports whether a socket has packets or an error to receive.
func (s *rawSocket) readable(epoll uintptr) bool {
	// The sockets that were reported last time are no longer watched, so watch them again.
	for _, e := range s.events[:s.reported] {
		_ = watchOnce(int(epoll), unix.EPOLL_CTL_MOD, int(e.Fd)) // it fails only for a closed socket
	}
	// The timeout is 0, and there is no signal mask.
	n, _, errno := unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, epoll,
		uintptr(unsafe.Pointer(&s.events)), uintptr(len(s.events)), 0, 0, 0)
	s.reported = 0
	if errno == 0 {
		s.reported = int(n)
	}
	return n != 0 // after an error, n is -1
}

// watchOnce makes an epoll instance report the next time that the socket fd is readable, and only that time. operation
// is EPOLL_CTL_ADD for a new socket, or EPOLL_CTL_MOD to rearm one.
func watchOnce(epoll, operation, fd int) error {
	event := &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLONESHOT, Fd: int32(fd)}
	err := unix.EpollCtl(epoll, operation, fd, event)
	return os.NewSyscallError("epoll_ctl", err)
}

// newRawSocket takes over the socket of conn by duplicating its descriptor, and closes conn.
func newRawSocket(conn *net.IPConn, raw syscall.RawConn) (*rawSocket, error) {
	fd := -1
	err := control(raw, func(original int) (err error) {
		fd, err = unix.FcntlInt(uintptr(original), unix.F_DUPFD_CLOEXEC, 0)
		return os.NewSyscallError("fcntl", err)
	})
	if err != nil {
		return nil, err
	}
	closeErr := conn.Close()
	blockErr := unix.SetNonblock(fd, false)
	if err := errors.Join(closeErr, blockErr); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}

	// The runtime does not poll a blocking descriptor. Calls on it still never block, because
	// all of them use MSG_DONTWAIT.
	s := &rawSocket{file: os.NewFile(uintptr(fd), "VRRP socket")}
	s.isReadable = s.readable

	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, errors.Join(os.NewSyscallError("epoll_create1", err), s.file.Close())
	}
	watchErr := watchOnce(epoll, unix.EPOLL_CTL_ADD, fd)
	nonblockErr := unix.SetNonblock(epoll, true)
	s.ready = os.NewFile(uintptr(epoll), "VRRP socket's events") // even after an error, so that s.close closes it
	if err := errors.Join(watchErr, nonblockErr); err != nil {
		return nil, errors.Join(err, s.close())
	}
	s.poll, err = s.ready.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

// watch adds another socket to the epoll instance, so that port.Wait also returns when that socket has packets.
func (s *rawSocket) watch(other syscall.RawConn) error {
	return control(s.poll, func(epoll int) error {
		return control(other, func(fd int) error {
			return watchOnce(epoll, unix.EPOLL_CTL_ADD, fd)
		})
	})
}

func (s *rawSocket) close() error { return errors.Join(s.ready.Close(), s.file.Close()) }

// control calls f with the descriptor of a socket.
func control(socket syscall.RawConn, f func(fd int) error) error {
	var callErr error
	controlErr := socket.Control(func(fd uintptr) { callErr = f(int(fd)) })
	return cmp.Or(controlErr, callErr)
}

// setFilter replaces the BPF program of a socket.
func setFilter(socket syscall.RawConn, program []bpf.Instruction) error {
	return control(socket, func(fd int) error { return rawip.Filter(fd, program) })
}
