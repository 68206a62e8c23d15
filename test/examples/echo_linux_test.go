package examples

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// echoTimeout lets TCP repeat a lost packet once.
const echoTimeout = 2500 * time.Millisecond

// newEchoSite returns one network with two directors, two real servers that echo on port 80, and a client.
func newEchoSite(t *testing.T) (*site, echoClient) {
	testenv.Long(t)
	testenv.IPVS(t)
	s := newSite(t)
	s.server("lvs1").plug("eth0", "lan", "192.0.2.2/24")
	s.server("lvs2").plug("eth0", "lan", "192.0.2.3/24")
	go testenv.ServeEcho(s.server("rs1").plug("eth0", "lan", "192.0.2.11/24").Listen(":80"))
	go testenv.ServeEcho(s.server("rs2").plug("eth0", "lan", "192.0.2.12/24").Listen(":80"))
	return s, echoClient{s.host("client").plug("eth0", "lan", "192.0.2.7/24")}
}

// echoClient is a client of the virtual address.
type echoClient struct{ host }

func (c echoClient) connect() (net.Conn, error) {
	return c.Dial(net.Dialer{Timeout: echoTimeout}, "tcp", "192.0.2.100:80")
}

// expectService requires that a new connection works.
func (c echoClient) expectService() {
	conn, err := c.connect()
	if err == nil {
		defer conn.Close()
		err = testenv.Echo(conn, 1, echoTimeout)
	}
	if err != nil {
		c.site.Errorf("the client: %v", err)
	}
}

// keepConnecting repeats expectService until stop is called.
func (c echoClient) keepConnecting() (stop func()) {
	ctx, cancel := context.WithCancel(c.site.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for syncx.Sleep(ctx, 100*time.Millisecond) == nil {
			c.expectService()
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
