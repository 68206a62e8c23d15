package checkbench

import (
	"errors"
	"net/netip"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// farm simulates many real servers with one socket that listens at all addresses of 127.0.0.0/8.
// It closes each connection at once, and records when an address was last visited.
type farm struct {
	socket   int
	port     uint16
	accepted atomic.Int64
	visits   []visit // by number of the server; owned by accept
	measure  atomic.Bool
	http     atomic.Bool  // answer HTTP requests before closing
	longest  atomic.Int64 // longest time between two visits of a server while measure is set, in nanoseconds
	missing  atomic.Int64 // servers that were never visited
}

type visit struct{ last time.Time }

// addressOf returns the address of the i-th real server.
func addressOf(i int) netip.Addr {
	i += 1 << 16
	return netip.AddrFrom4([4]byte{127, byte(i >> 16), byte(i >> 8), byte(i)})
}

func newFarm(b *testing.B, count int) *farm {
	b.Helper()
	f := &farm{visits: make([]visit, count)}
	f.missing.Store(int64(count))
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		err = errors.Join(unix.Bind(socket, &unix.SockaddrInet4{}), unix.Listen(socket, 1<<15))
	}
	if err != nil {
		b.Fatal(err)
	}
	at, err := unix.Getsockname(socket)
	if err != nil {
		b.Fatal(err)
	}
	f.socket = socket
	f.port = uint16(at.(*unix.SockaddrInet4).Port)
	ended := make(chan struct{})
	go f.accept(socket, ended)
	b.Cleanup(func() {
		_ = unix.Shutdown(socket, unix.SHUT_RD) // ends accept
		<-ended
		_ = unix.Close(socket)
	})
	return f
}

func (f *farm) accept(socket int, ended chan<- struct{}) {
	defer close(ended)
	runtime.LockOSThread()
	for {
		conn, _, err := unix.Accept4(socket, unix.SOCK_CLOEXEC)
		switch {
		case errors.Is(err, unix.EINTR), errors.Is(err, unix.ECONNABORTED):
			continue
		case err != nil:
			return
		}
		f.accepted.Add(1)
		if local, err := unix.Getsockname(conn); err == nil {
			a := local.(*unix.SockaddrInet4).Addr
			f.visited(int(a[1])<<16 + int(a[2])<<8 + int(a[3]) - 1<<16)
		}
		if f.http.Load() {
			answerHTTP(conn)
		} else {
			_ = unix.Close(conn)
		}
	}
}

// awaitVisits waits until every server was checked once.
func (f *farm) awaitVisits(b *testing.B) {
	b.Helper()
	testenv.Await(b, "a check of every server", func() bool { return f.missing.Load() == 0 })
}

func (f *farm) visited(i int) {
	if i < 0 || i >= len(f.visits) {
		return
	}
	v := &f.visits[i]
	now := time.Now()
	if v.last.IsZero() {
		f.missing.Add(-1)
	} else if gap := now.Sub(v.last); f.measure.Load() && int64(gap) > f.longest.Load() {
		f.longest.Store(int64(gap))
	}
	v.last = now
}
