package healthcheck

import (
	"time"

	"golang.org/x/sys/unix"
)

// connector does the same as Handshake, but for many targets at the same time, without a goroutine or a
// timer for each target. That takes half the CPU time of the standard dialer. Only one goroutine may use a
// connector.
type connector struct {
	poller  *poller
	idle    map[poolKey][]int // sockets for later connections
	pending map[int]attempt   // by socket
	armed   bool              // the poller will send on its channel ready
}

// attempt is a connection that is being established.
type attempt struct {
	entry *entry
	begun time.Time
}

// connectLimit returns the number of connections that may be pending. Each one needs a descriptor, so the limit leaves
// half of this process's descriptors for other uses.
func connectLimit() int {
	const most = 32 << 10
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return concurrency
	}
	return int(min(limit.Cur/2, most))
}

// connectorCanCheck reports whether a connector can make the checks of t.
func connectorCanCheck(t Target) bool {
	plainSocket := t.Mark == 0 && t.Source == ""
	hasZone := t.Address.Addr().Zone() != ""
	return t.onlyConnects() && plainSocket && !hasZone
}

func newConnector() (*connector, error) {
	p, err := newPoller()
	if err != nil {
		return nil, err
	}
	return &connector{poller: p, idle: make(map[poolKey][]int), pending: make(map[int]attempt)}, nil
}

// close cancels all checks. A nil connector has none.
func (c *connector) close() {
	if c == nil {
		return
	}
	for socket := range c.pending {
		_ = unix.Close(socket)
	}
	for _, sockets := range c.idle {
		for _, socket := range sockets {
			_ = unix.Close(socket)
		}
	}
	c.poller.close()
}

// begin starts a check at the time now. If it returns an error, the check has already ended.
func (c *connector) begin(now time.Time, e *entry) error {
	socket, err := c.connect(e.target)
	if err != nil {
		if socket >= 0 {
			_ = unix.Close(socket)
		}
		return err
	}
	c.pending[socket] = attempt{entry: e, begun: now}
	e.socket = socket
	return nil
}

// end cancels the check of e.
func (c *connector) end(e *entry) {
	delete(c.pending, e.socket)
	_ = unix.Close(e.socket)
}

// each calls f for each check that has ended.
func (c *connector) each(f func(e *entry, begun time.Time, r Result)) {
	if c == nil || len(c.pending) == 0 {
		return
	}
	c.poller.each(func(socket int, events uint32) {
		pending, found := c.pending[socket]
		if !found {
			return // an event of the previous connection
		}
		failed := events&(unix.EPOLLERR|unix.EPOLLHUP) != 0
		if !failed {
			delete(c.pending, socket)
			c.reset(socket, pending.entry.target)
			f(pending.entry, pending.begun, Result{Outcome: Pass, Reason: ReasonConnected})
			return
		}

		errno, err := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_ERROR)
		switch {
		case err != nil: // the check ends with the error of the call
		case errno != 0:
			err = unix.Errno(errno)
		default:
			return // an event of a closed socket with the same number
		}
		c.end(pending.entry)
		f(pending.entry, pending.begun, connectResult(err))
	})
}

// wake asks for a signal on the ready channel as soon as a pending check has ended.
func (c *connector) wake() {
	if c == nil || len(c.pending) == 0 {
		return
	}
	if !c.armed {
		c.armed = true
		c.poller.wake()
	}
}

// ready returns the channel that delivers the signal requested by wake.
func (c *connector) ready() <-chan struct{} {
	if c == nil {
		return nil
	}
	return c.poller.ready
}

// woken must be called after each receive from the ready channel.
func (c *connector) woken() { c.armed = false }
