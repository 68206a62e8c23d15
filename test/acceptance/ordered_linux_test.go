package acceptance

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// orderedConn holds an answer back until the write of its request has returned. Go's client drops a sound connection
// if the answer is 50 ms ahead, as it is when the machine pauses in the middle of the write.
type orderedConn struct {
	net.Conn
	writing chan struct{} // full during a write; unlike a mutex, it lets the time of synctest pass
}

func newOrderedConn(conn net.Conn) orderedConn {
	return orderedConn{Conn: conn, writing: make(chan struct{}, 1)}
}

func (c orderedConn) Write(p []byte) (int, error) {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	return c.Conn.Write(p)
}

func (c orderedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.awaitWrite()
	return n, err
}

func (c orderedConn) awaitWrite() {
	c.writing <- struct{}{}
	<-c.writing
}

// pausingConn answers each request at once, but its write returns only after a pause.
type pausingConn struct {
	net.Conn
	server net.Conn
}

func (c pausingConn) Write(p []byte) (int, error) {
	_, err := io.WriteString(c.server, "HTTP/1.1 204 No Content\r\n\r\n")
	time.Sleep(100 * time.Millisecond)
	return len(p), err
}

func TestAPauseInAWriteBreaksNoConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		conn := newOrderedConn(pausingConn{Conn: near, server: far})
		transport := http.Transport{
			DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		}
		client, err := transport.NewClientConn(t.Context(), "http", application.String())
		testenv.Must(t, err)
		defer client.Close()
		request, err := http.NewRequest(http.MethodGet, "http://"+application.String(), nil)
		testenv.Must(t, err)
		for range 2 {
			_, err := client.RoundTrip(request)
			testenv.Must(t, err)
		}
	})
}
