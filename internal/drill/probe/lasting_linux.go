package probe

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/drill/report"
)

const (
	// aliveEvery is the interval of TCP keepalive packets, and mute how long they may get no answer at the end.
	aliveEvery = time.Second
	mute       = 3 * time.Second
)

// lasting watches connections that stay open. They carry no data: the kernel's keepalive packets are enough to test the path to
// the server and back.
type lasting struct {
	mu     sync.Mutex
	open   map[net.Conn]bool
	result report.Lasting
	all    sync.WaitGroup
}

// openLasting opens the connections to a target that stay open.
func openLasting(ctx context.Context, t Target, timeout time.Duration) (*lasting, error) {
	l := &lasting{open: make(map[net.Conn]bool)}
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
		l.mu.Lock()
		l.open[conn] = true
		l.result.Opened++
		l.mu.Unlock()
		l.all.Go(func() { l.watch(conn) })
	}
	return l, nil
}

// watch waits for the end of a connection.
func (l *lasting) watch(conn net.Conn) {
	_, err := io.Copy(io.Discard, conn)
	_ = conn.Close()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.open[conn] {
		return // closed by stop
	}
	delete(l.open, conn)
	if err == nil {
		l.result.Ended++
		return
	}
	l.broke(reason(err))
}

func (l *lasting) broke(why string) {
	l.result.Broken++
	if !slices.Contains(l.result.Errors, why) {
		l.result.Errors = append(l.result.Errors, why)
	}
}

// stop closes the connections and returns the result.
func (l *lasting) stop() report.Lasting {
	l.mu.Lock()
	for conn := range l.open {
		if silentFor(conn) > mute {
			l.broke("the other end is silent")
		} else {
			l.result.Kept++
		}
		_ = conn.Close()
	}
	clear(l.open)
	l.mu.Unlock()
	l.all.Wait()
	return l.result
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
