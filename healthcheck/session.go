package healthcheck

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync/atomic"
	"time"
)

// closeTimeout is the time that a server has to close its side of a connection.
const closeTimeout = time.Second

// session is a connection to a server. It is closed in the background, so that neither the check nor
// the server has to wait.
type session struct {
	*net.TCPConn
	reset  bool // Close resets the connection at once, see Target.Reset
	closed atomic.Bool
	secure *tls.Conn // TLS on the connection, if any
	// Close first runs finalStep in the background, for at most finalTimeout. It is nil if there is nothing left to do.
	finalStep    func()
	finalTimeout time.Duration
}

// letServerClose makes Close wait until the server closes the connection, as HTTP/1.0 and others do. Then no
// TIME_WAIT entry is left on this host.
func (s *session) letServerClose() {
	s.finalStep = s.drain
	s.finalTimeout = closeTimeout
}

// Close ends the connection properly in the background: it reads the rest of the data, and both sides close
// their direction. Servers log a reset as an error, and keep the session if the reset is lost.
func (s *session) Close() error {
	if s.closed.Swap(true) {
		return nil
	}
	if s.reset {
		return s.TCPConn.Close()
	}
	go func() {
		defer s.TCPConn.Close()
		if s.finalStep != nil {
			s.within(s.finalTimeout, s.finalStep)
		}
		s.within(closeTimeout, func() {
			if s.secure != nil {
				_ = s.secure.CloseWrite()
			}
			if err := s.CloseWrite(); err == nil {
				s.drain()
			}
		})
	}()
	return nil
}

// within calls f, and interrupts reads and writes on the connection once limit has passed.
func (s *session) within(limit time.Duration, f func()) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	_ = s.SetDeadline(time.Time{})
	stop := context.AfterFunc(ctx, func() { _ = s.SetDeadline(longAgo) })
	defer stop()
	f()
}

// drain reads until the server closes its side.
func (s *session) drain() { _, _ = io.CopyN(io.Discard, s.TCPConn, readLimit) }
