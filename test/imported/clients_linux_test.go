package imported

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

const (
	// requestEvery is the time between two requests of a client.
	requestEvery = 50 * time.Millisecond
	// responseTimeout leaves a retransmission the time to reach the next master.
	responseTimeout = 5 * time.Second
	// longLived is the age from which a broken connection counts. It's luck whether a client reconnects just before a
	// new master's hook restarts the proxy.
	longLived = time.Second
)

// clients records what a host on the VIP's network notices of a pair.
type clients struct {
	host *testsite.Host

	mu      sync.Mutex
	spare   []int       // unused sockets
	moves   []time.Time // when ARP gave the VIP another MAC address
	lost    []time.Time // when the requests on new connections were sent that got no response
	broken  []time.Time // when a long-lived connection broke
	failing bool        // the last request on a new connection got no response
	changed time.Time   // the last move, broken connection or change of failing
}

func newClients(t *testing.T, host *testsite.Host) *clients {
	c := &clients{host: host}
	t.Cleanup(func() {
		for _, fd := range c.spare {
			_ = unix.Close(fd)
		}
	})
	return c
}

// start runs the clients until stop is called, or the test ends. stop waits for the requests in flight.
func (c *clients) start(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	packets := c.listenForARP()
	running.Go(func() { c.watchARP(packets) })
	running.Go(func() { c.keepConnected(ctx) })
	running.Go(func() {
		for ticks := time.Tick(requestEvery); ctx.Err() == nil; <-ticks {
			running.Go(c.visit)
		}
	})
	stop = func() {
		cancel()
		_ = packets.Close() // only fails the second time
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func (c *clients) listenForARP() (packets *os.File) {
	protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP))
	c.host.Do(func() error {
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, int(protocol))
		packets = os.NewFile(uintptr(fd), "arp")
		return err
	})
	return packets
}

// watchARP counts the moves from ARP, because requests would miss a short one, or one to a dead proxy.
func (c *clients) watchARP(packets io.Reader) {
	holder := [6]byte{2, 0, 192, 0, 2, 1} // lvs1
	for {
		var packet [28]byte
		if _, err := packets.Read(packet[:]); err != nil {
			return
		}
		mac, sender := [6]byte(packet[8:14]), netip.AddrFrom4([4]byte(packet[14:18]))
		if sender.String() == sharedVIP && mac != holder {
			holder = mac
			c.record(&c.moves)
		}
	}
}

func (c *clients) record(times *[]time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changed = time.Now()
	*times = append(*times, c.changed)
}

// served reports whether a request on a new connection gets a response.
func (c *clients) served() bool {
	conn, err := c.connect()
	if err != nil {
		return false
	}
	defer conn.Close()
	return request(conn) == nil
}

// visit records the fate of one request on a new connection.
func (c *clients) visit() {
	sent := time.Now()
	failed := !c.served()

	c.mu.Lock()
	defer c.mu.Unlock()
	if failed {
		c.lost = append(c.lost, sent)
	}
	if failed != c.failing {
		c.failing = failed
		c.changed = time.Now()
	}
}

// keepConnected sends requests on one connection, and only opens another when that one breaks.
func (c *clients) keepConnected(ctx context.Context) {
	ticks := time.Tick(4 * requestEvery)
	for ; ctx.Err() == nil; <-ticks {
		conn, err := c.connect()
		if err != nil {
			continue
		}
		opened := time.Now()
		for ctx.Err() == nil && err == nil {
			err = request(conn)
			<-ticks
		}
		if err != nil && time.Since(opened) > longLived {
			c.record(&c.broken)
		}
		_ = conn.Close()
	}
}

// connect opens a connection, and fails if the kernel has to repeat its first packet. A timeout couldn't tell that from
// a busy machine that keeps the test waiting.
func (c *clients) connect() (*os.File, error) {
	fd := c.socket()
	err := unix.Connect(fd, &unix.SockaddrInet4{Addr: netip.MustParseAddr(sharedVIP).As4(), Port: 80})
	for ticks := time.Tick(requestEvery); errors.Is(err, unix.EINPROGRESS); {
		info, infoErr := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		switch {
		case infoErr != nil:
			err = infoErr
		case info.Total_retrans > 0:
			err = unix.ETIMEDOUT
		case info.State == unix.BPF_TCP_SYN_SENT:
			<-ticks
		case info.State == unix.BPF_TCP_ESTABLISHED:
			return os.NewFile(uintptr(fd), "client"), nil
		default:
			err = unix.ECONNREFUSED
		}
	}
	return nil, errors.Join(err, unix.Close(fd))
}

// socket returns a new TCP socket. It creates many at once, because entering the namespace for each request would cost
// more CPU time than both pairs together.
func (c *clients) socket() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.spare) == 0 {
		c.host.Do(func() error {
			for range 50 {
				fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
				if err != nil {
					return err
				}
				c.spare = append(c.spare, fd)
			}
			return nil
		})
	}
	fd := c.spare[0]
	c.spare = c.spare[1:]
	return fd
}

func request(conn *os.File) error {
	if err := conn.SetDeadline(time.Now().Add(responseTimeout)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: web\r\n\r\n"); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// quietFor returns how long the clients have noticed no change.
func (c *clients) quietFor() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.changed)
}
