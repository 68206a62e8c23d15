package examples

import (
	"context"
	"io"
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
	go serveEcho(s.server("rs1").plug("eth0", "lan", "192.0.2.11/24").Listen(":80"))
	go serveEcho(s.server("rs2").plug("eth0", "lan", "192.0.2.12/24").Listen(":80"))
	return s, echoClient{s.host("client").plug("eth0", "lan", "192.0.2.7/24")}
}

func serveEcho(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			_, _ = io.Copy(conn, conn) // the client reports failures
		}()
	}
}

// echo sends a byte, and waits until it returns.
func echo(conn net.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(echoTimeout)); err != nil {
		return err
	}
	message := []byte{'?'}
	if _, err := conn.Write(message); err != nil {
		return err
	}
	_, err := conn.Read(message)
	return err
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
		err = echo(conn)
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
