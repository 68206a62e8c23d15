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

// firstHost is the host number of the first real server, 127.1.0.0.
const firstHost = 1 << 16

// addressOf returns the address of the i-th real server.
func addressOf(i int) netip.Addr {
	host := firstHost + i
	return netip.AddrFrom4([4]byte{127, byte(host >> 16), byte(host >> 8), byte(host)})
}

// indexOf is the inverse of addressOf.
func indexOf(address [4]byte) int {
	host := int(address[1])<<16 | int(address[2])<<8 | int(address[3])
	return host - firstHost
}

func newFarm(b *testing.B, count int) *farm {
	b.Helper()
	f := &farm{visits: make([]visit, count)}
	f.missing.Store(int64(count))
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	testenv.Must(b, err)
	testenv.Must(b, unix.Bind(socket, &unix.SockaddrInet4{}))
	const backlog = 1 << 15
	testenv.Must(b, unix.Listen(socket, backlog))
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
			address := local.(*unix.SockaddrInet4).Addr
			f.recordVisit(indexOf(address))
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

func (f *farm) recordVisit(i int) {
	if i < 0 || i >= len(f.visits) {
		return
	}
	v := &f.visits[i]
	now := time.Now()
	if v.last.IsZero() {
		f.missing.Add(-1)
	} else if f.measure.Load() {
		gap := int64(now.Sub(v.last))
		if gap > f.longest.Load() {
			f.longest.Store(gap)
		}
	}
	v.last = now
}
