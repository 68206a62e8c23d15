//go:build machines

package examples

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// pace is the pause of a client between two requests.
	pace = time.Second
	// stallTimeout is how long a client waits for a packet. It covers a takeover, and the pauses of TCP after it.
	stallTimeout = time.Minute
)

// lastingClient has one connection to the service, and never opens another one.
type lastingClient struct {
	name, network, address string
	// begin and next make one exchange each. If idle is true, next is called only at the end.
	begin, next func(*connection) error
	idle        bool
}

var lastingClients = []lastingClient{
	{name: "busy", network: "tcp", address: "192.0.2.100:80", begin: (*connection).request, next: (*connection).request},
	{name: "idle", network: "tcp", address: "192.0.2.100:443", begin: (*connection).request, next: (*connection).request,
		idle: true},
	{name: "listening", network: "tcp", address: "192.0.2.100:80", begin: (*connection).subscribe,
		next: (*connection).listen},
	{name: "UDP", network: "udp", address: "192.0.2.100:443", begin: (*connection).ask, next: (*connection).ask},
}

// withLastingClients does some work while the lasting clients run on a host. Each that fails fails the test.
func (h host) withLastingClients(name string, work func()) {
	s := h.site
	ctx, cancel := context.WithCancel(s.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	for _, client := range lastingClients {
		if client.network == "udp" && s.variant != "NAT" { // only that file of the page has such a service
			continue
		}
		c := &connection{}
		var err error
		dialer := net.Dialer{Timeout: stallTimeout, KeepAlive: -1} // a probe would be a packet from the client
		c.Conn, err = h.Dial(dialer, client.network, client.address)
		testenv.Must(s, err)
		c.reader = bufio.NewReader(c.Conn)
		testenv.Must(s, c.exchange(client.begin))
		running.Go(func() {
			defer c.Close()
			if err := client.run(ctx, c); err != nil {
				s.Errorf("%s: at %s, the %s client: %v", name, time.Now().Format(time.TimeOnly), client.name, err)
				return
			}
			s.Logf("%s: the %s client has kept its connection, and waited at most %v",
				name, client.name, c.longestWait.Round(time.Millisecond))
		})
	}
	work()
}

// run uses a connection until the context ends, and once more after that.
func (client lastingClient) run(ctx context.Context, c *connection) error {
	if client.idle {
		<-ctx.Done()
	}
	for syncx.Sleep(ctx, pace) == nil {
		if err := c.exchange(client.next); err != nil {
			return err
		}
	}
	return c.exchange(client.next)
}

type connection struct {
	net.Conn
	reader      *bufio.Reader
	server      string // that has answered the first datagram
	longestWait time.Duration
}

func (c *connection) exchange(action func(*connection) error) error {
	began := time.Now()
	defer func() { c.longestWait = max(c.longestWait, time.Since(began)) }()
	if err := c.SetDeadline(began.Add(stallTimeout)); err != nil {
		return err
	}
	return action(c)
}

func (c *connection) get(path string) (*http.Response, error) {
	if _, err := fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: web\r\n\r\n", path); err != nil {
		return nil, err
	}
	response, err := http.ReadResponse(c.reader, nil)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", path, response.Status)
	}
	return response, err
}

func (c *connection) request() error {
	response, err := c.get("/health")
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

// subscribe begins a slow download that outlasts the test.
func (c *connection) subscribe() error {
	_, err := c.get("/download")
	return err
}

// listen takes all that has arrived, so that a stall shows at the next call.
func (c *connection) listen() error {
	_, err := c.Read(make([]byte, 1<<20))
	return err
}

// ask repeats a datagram until it is answered. The answer names the server, which must stay the same.
func (c *connection) ask() error {
	answer := make([]byte, 100)
	var n int
	var err error
	for range stallTimeout / pace {
		if err := c.SetDeadline(time.Now().Add(pace)); err != nil {
			return err
		}
		if _, err := c.Write([]byte("?")); err != nil {
			return err
		}
		n, err = c.Read(answer)
		if !os.IsTimeout(err) {
			break
		}
	}
	if err != nil {
		return err
	}
	server := string(answer[:n])
	c.server = cmp.Or(c.server, server)
	if server != c.server {
		return fmt.Errorf("the flow has moved from %s to %s", c.server, server)
	}
	return nil
}
