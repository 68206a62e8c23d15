package healthcheck

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// poller uses an epoll instance to find out which of many sockets are ready. Waiting takes a goroutine but no thread,
// because the runtime polls a second epoll instance, the gate, which watches the first. The gate passes events on only
// while a caller waits, so that the runtime does not wake up for every socket.
type poller struct {
	fd     int               // the epoll instance that watches the sockets
	events []unix.EpollEvent // the buffer of the method each
	gate   *os.File
	raw    syscall.RawConn // gives access to the descriptor of the gate
	arm    chan struct{}   // from wake to watch: start to wait
	ready  chan struct{}   // from watch to the caller of wake: a socket is ready
	done   chan struct{}   // closed by close
}

func newPoller() (*poller, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("creating an epoll instance: %w", err)
	}
	gate, err := newGate(fd)
	if err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	p := &poller{
		fd:     fd,
		events: make([]unix.EpollEvent, 256),
		gate:   gate,
		arm:    make(chan struct{}, 1),
		ready:  make(chan struct{}, 1),
		done:   make(chan struct{}),
	}
	if p.raw, err = gate.SyscallConn(); err != nil {
		err = fmt.Errorf("preparing an epoll instance: %w", err)
		return nil, errors.Join(err, gate.Close(), unix.Close(fd))
	}
	go p.watch()
	return p, nil
}

// newGate returns an epoll instance that watches another one, but does not report its events yet.
func newGate(other int) (*os.File, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("creating an epoll instance: %w", err)
	}
	// The runtime polls only descriptors that are marked as non-blocking.
	nonblockErr := unix.SetNonblock(fd, true)
	addErr := unix.EpollCtl(fd, unix.EPOLL_CTL_ADD, other, &unix.EpollEvent{})
	if err := errors.Join(nonblockErr, addErr); err != nil {
		err = fmt.Errorf("preparing an epoll instance: %w", err)
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), "epoll"), nil
}

// watch waits for a ready socket after each call of wake.
func (p *poller) watch() {
	gateEvents := make([]unix.EpollEvent, 1)
	for {
		select {
		case <-p.done:
			return
		case <-p.arm:
		}

		err := p.raw.Read(func(gate uintptr) bool {
			// The gate opens for one event.
			event := &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLONESHOT}
			if err := unix.EpollCtl(int(gate), unix.EPOLL_CTL_MOD, p.fd, event); err != nil {
				return true // stop waiting
			}
			return readyNow(int(gate), gateEvents) > 0
		})
		if err != nil {
			return // the gate was closed
		}
		p.ready <- struct{}{}
	}
}

// close ends the poller. The sockets stay open.
func (p *poller) close() {
	close(p.done)
	_ = p.gate.Close()
	_ = unix.Close(p.fd)
}

// wake asks for one value on the channel p.ready as soon as a socket is ready. Do not call wake again until that value
// has arrived.
func (p *poller) wake() { p.arm <- struct{}{} }

// add watches a socket until the socket is closed. Each time the socket becomes ready, there is one event.
func (p *poller) add(socket int) error {
	event := &unix.EpollEvent{Events: unix.EPOLLOUT | unix.EPOLLET, Fd: int32(socket)}
	return unix.EpollCtl(p.fd, unix.EPOLL_CTL_ADD, socket, event)
}

// each calls f for each socket that has become ready. It does not wait.
func (p *poller) each(f func(socket int, events uint32)) {
	for {
		n := readyNow(p.fd, p.events)
		for _, e := range p.events[:n] {
			f(int(e.Fd), e.Events)
		}
		if n < len(p.events) {
			return
		}
	}
}
