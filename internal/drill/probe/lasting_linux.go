package probe

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const (
	// aliveEvery is the interval of TCP keepalive packets.
	aliveEvery = time.Second
	// aliveTimeout is how long a connection may take at the end to show that it works. After that it counts as hanging.
	aliveTimeout = 3 * aliveEvery
	// reconnectTimeout only has to cover one round trip; see Lasting.clearLeftovers.
	reconnectTimeout = 500 * time.Millisecond
)

// errSilent is the state of a hanging connection.
var errSilent = errors.New("the other end is silent")

// Lasting are connections that stay open. They send no data: the kernel's keepalive packets are enough to test the path
// to the server and back.
type Lasting []*connection

// connection is one of Lasting.
type connection struct {
	*net.TCPConn
	// ended receives the error that ended the connection, or io.EOF if the server closed it normally.
	ended chan error
	reset bool // Count has found it reset
}

// OpenLasting opens count connections to an address, in the network namespace of the calling thread. The timeout
// applies to each of them.
func OpenLasting(ctx context.Context, address netip.AddrPort, count int, timeout time.Duration) (Lasting, error) {
	var l Lasting
	dialer := net.Dialer{
		Timeout:         timeout,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: aliveEvery, Interval: aliveEvery, Count: 10},
	}
	for range count {
		conn, err := dialer.DialTCP(ctx, "tcp", netip.AddrPort{}, address)
		if err != nil {
			l.Close()
			return nil, fmt.Errorf("opening a connection to keep: %w", err)
		}
		c := &connection{TCPConn: conn, ended: make(chan error, 1)}
		l = append(l, c)
		go c.read()
	}
	return l, nil
}

// read discards all data until the connection ends.
func (c *connection) read() {
	_, err := io.Copy(io.Discard, c.TCPConn)
	if err == nil {
		err = io.EOF
	}
	c.ended <- err
	_ = c.Close()
}

// Close closes the connections.
func (l Lasting) Close() {
	for _, c := range l {
		_ = c.Close()
	}
}

// Count returns the states of the connections, and closes them. A connection counts as kept only if a packet of the
// other end arrives after the time since, so Count waits for that.
func (l Lasting) Count(since time.Time) report.Lasting {
	defer l.Close()
	result := report.Lasting{Opened: len(l)}
	for _, c := range l {
		err := c.state(since)
		switch {
		case err == nil:
			result.Kept++
			continue
		case errors.Is(err, io.EOF):
			result.Ended++
			continue
		case errors.Is(err, unix.ECONNRESET):
			result.Reset++
			c.reset = true
		default:
			result.Hanging++
		}
		result.Broken++
		result.Errors = slicesx.Include(result.Errors, reason(err))
	}
	slices.Sort(result.Errors)
	return result
}

// clearLeftovers makes the server drop its end of the connections that Count has found reset. If the backup sent those
// resets, the node that has the VIP back doesn't know about them, and its next linger would wait for the connections.
//
// It connects again from the same port. A server that still has the old connection answers with an ACK, to which this
// host's kernel replies with a reset (RFC 9293, section 3.5.1).
func (l Lasting) clearLeftovers() {
	var attempts sync.WaitGroup
	for _, c := range l {
		if !c.reset {
			continue
		}
		attempts.Go(func() {
			dialer := net.Dialer{LocalAddr: c.LocalAddr(), Timeout: reconnectTimeout}
			if conn, err := dialer.Dial("tcp", c.RemoteAddr().String()); err == nil {
				_ = conn.Close()
			}
		})
	}
	attempts.Wait()
}

// state returns nil if the connection is open and receives a packet after the time since. Otherwise it returns the
// error that ended the connection, or errSilent.
func (c *connection) state(since time.Time) error {
	for {
		waited := time.Since(since)
		if c.heardWithin(waited) {
			return nil
		}
		select {
		case err := <-c.ended:
			return err
		case <-time.After(pollInterval):
		}
		if waited > aliveTimeout {
			return errSilent
		}
	}
}

// heardWithin reports whether the connection is established, and has received a packet in the last period d.
func (c *connection) heardWithin(d time.Duration) (heard bool) {
	raw, err := c.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // fails if the connection has ended
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil || info.State != unix.BPF_TCP_ESTABLISHED {
			return
		}
		silentMs := min(info.Last_ack_recv, info.Last_data_recv)
		silent := time.Duration(silentMs) * time.Millisecond
		heard = silent < d
	})
	return heard
}
