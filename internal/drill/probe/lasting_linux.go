package probe

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const (
	// aliveEvery is the interval of TCP keepalive packets. A connection counts as broken if, at the end, they have been
	// unanswered for longer than the constant mute.
	aliveEvery = time.Second
	mute       = 3 * time.Second
)

// lasting are connections that stay open. They carry no data: the kernel's keepalive packets are enough to test the path
// to the server and back. Each connection maps to a channel that receives the error that ended it, or nil if the server
// closed it normally.
type lasting map[net.Conn]chan error

// openLasting opens the connections to a target that stay open.
func openLasting(ctx context.Context, t Target, timeout time.Duration) (lasting, error) {
	l := make(lasting)
	dialer := net.Dialer{
		Timeout:         timeout,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: aliveEvery, Interval: aliveEvery, Count: 10},
	}
	for range t.Lasting {
		conn, err := dialer.DialContext(ctx, "tcp", t.Address.String())
		if err != nil {
			l.stop()
			return nil, fmt.Errorf("opening a connection to keep: %w", err)
		}
		ended := make(chan error, 1)
		l[conn] = ended
		go func() {
			_, err := io.Copy(io.Discard, conn)
			ended <- err
			_ = conn.Close()
		}()
	}
	return l, nil
}

// stop closes the connections and returns the result. A second call does nothing.
func (l lasting) stop() report.Lasting {
	result := report.Lasting{Opened: len(l)}
	for conn, ended := range l {
		open, silent := len(ended) == 0, silentFor(conn) > mute
		_ = conn.Close()
		switch err := <-ended; {
		case open && !silent:
			result.Kept++
		case open:
			result.Broken++
			result.Errors = slicesx.Include(result.Errors, "the other end is silent")
		case err != nil:
			result.Broken++
			result.Errors = slicesx.Include(result.Errors, reason(err))
		default:
			result.Ended++
		}
	}
	clear(l)
	slices.Sort(result.Errors)
	return result
}

// silentFor returns the time since the other end last acknowledged a packet.
func silentFor(conn net.Conn) time.Duration {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return 0
	}
	var silent time.Duration
	_ = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			silent = time.Duration(info.Last_ack_recv) * time.Millisecond
		}
	})
	return silent
}
