package vrrpbench

import (
	"encoding/binary"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// flow is one virtual router on one link.
type flow struct {
	link int
	vrid byte
}

// wire records when adverts arrive at a host, by the kernel's timestamps.
type wire struct {
	b        *testing.B
	interval time.Duration

	mu          sync.Mutex
	first, last map[flow]time.Time // since the last reset
	off         []time.Duration    // time between two adverts minus the interval
}

func watchAdverts(b *testing.B, at *testenv.Netns, links int, interval time.Duration) *wire {
	b.Helper()
	w := &wire{b: b, interval: interval}
	w.reset()
	for i := range links {
		fd := -1
		at.Do(b, func() {
			ifi, err := net.InterfaceByName(linkName(i))
			if err == nil {
				fd, err = capture(ifi.Index)
			}
			if err != nil {
				b.Error(err)
			}
		})
		if fd < 0 {
			b.FailNow()
		}
		done := make(chan struct{})
		go func() {
			defer close(done)
			w.read(fd, i)
		}()
		b.Cleanup(func() {
			_ = unix.Shutdown(fd, unix.SHUT_RD)
			<-done
			_ = unix.Close(fd)
		})
	}
	return w
}

// capture opens a socket that receives the IPv4 packets of an interface.
func capture(index int) (int, error) {
	const ipv4 = 0x0008 // ETH_P_IP in network byte order
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, ipv4)
	if err != nil {
		return -1, err
	}
	err = errors.Join(
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: ipv4, Ifindex: index}),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 16<<20),
		unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 100_000}),
	)
	if err != nil {
		_ = unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

func (w *wire) read(fd, link int) {
	const (
		shortestIPHeader = 20
		offsetProtocol   = 9
		vrrpHeader       = 8
	)
	packet := make([]byte, 2048)
	control := make([]byte, 256)
	for w.b.Context().Err() == nil {
		n, oobn, _, from, err := unix.Recvmsg(fd, packet, control, 0)
		if err == unix.EAGAIN || err == unix.EINTR {
			continue
		}
		if err != nil {
			return
		}
		l, ok := from.(*unix.SockaddrLinklayer)
		incoming := ok && l.Pkttype != unix.PACKET_OUTGOING
		isVRRP := n >= shortestIPHeader+vrrpHeader && packet[offsetProtocol] == vrrp.Protocol
		if !incoming || !isVRRP {
			continue
		}
		headerWords := int(packet[0] & 0x0f)
		ipHeader := 4 * headerWords
		if n < ipHeader+vrrpHeader {
			continue
		}
		advert := packet[ipHeader:n]
		vrid, priority := advert[1], advert[2]
		if priority == 0 {
			continue // ignore priority 0, which a resigning master sends
		}
		at := arrival(control[:oobn])
		w.note(flow{link: link, vrid: vrid}, at)
	}
}

// arrival returns the kernel's timestamp of a packet.
func arrival(control []byte) time.Time {
	messages, err := unix.ParseSocketControlMessage(control)
	if err != nil {
		return time.Now()
	}
	const timespecSize = 16
	for _, m := range messages {
		if m.Header.Type == unix.SO_TIMESTAMPNS && len(m.Data) >= timespecSize {
			seconds := binary.NativeEndian.Uint64(m.Data)
			nanoseconds := binary.NativeEndian.Uint64(m.Data[8:])
			return time.Unix(int64(seconds), int64(nanoseconds))
		}
	}
	return time.Now()
}

func (w *wire) note(f flow, at time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, known := w.first[f]; !known {
		w.first[f] = at
	} else {
		gap := at.Sub(w.last[f])
		w.off = append(w.off, gap-w.interval)
	}
	w.last[f] = at
}

func (w *wire) reset() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.first = map[flow]time.Time{}
	w.last = map[flow]time.Time{}
	w.off = nil
}

// awaitAll waits until adverts of count virtual routers have arrived, and returns when the last router
// sent its first.
func (w *wire) awaitAll(count int) time.Time {
	w.b.Helper()
	testenv.Await(w.b, "an advert of every virtual router", func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return len(w.first) == count
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	var latest time.Time
	for _, at := range w.first {
		if at.After(latest) {
			latest = at
		}
	}
	return latest
}

// latest returns when the last advert arrived.
func (w *wire) latest() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	times := slices.Collect(maps.Values(w.last))
	return slices.MaxFunc(times, time.Time.Compare)
}

// late returns the delays of the adverts. An advert is late if more than an interval has passed
// since the previous one.
func (w *wire) late() []time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := make([]time.Duration, len(w.off))
	for i, d := range w.off {
		out[i] = max(d, 0)
	}
	return out
}
