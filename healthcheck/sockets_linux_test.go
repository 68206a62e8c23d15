package healthcheck

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"
)

// The server sees a separate connection for each check, and its end.
func TestASocketConnectsAgainAfterAReset(t *testing.T) {
	ends := make(chan error, 1)
	server := listen(t, func(conn *net.TCPConn) {
		_, err := conn.Read(make([]byte, 1))
		ends <- err
	})
	c, err := newConnector()
	if err != nil {
		t.Fatal(err)
	}
	defer c.close()
	check := func(address netip.AddrPort) (socket int, out Result) {
		e := &entry{target: Target{Address: address, Reset: true}}
		if err := c.begin(time.Now(), e); err != nil {
			return e.socket, connectResult(err)
		}
		ended := false
		for !ended {
			c.wake()
			<-c.ready()
			c.woken()
			c.each(func(_ *entry, _ time.Time, r Result) {
				out = r
				ended = true
			})
		}
		return e.socket, out
	}
	first, _ := check(server)
	<-ends
	for range 3 {
		socket, r := check(server)
		if socket != first || r.Outcome != Pass {
			t.Errorf("socket %d: %+v, want a pass by socket %d", socket, r, first)
		}
		if err := <-ends; !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the server sees %v at the end, want a reset", err)
		}
	}
	refusing := netip.AddrPortFrom(server.Addr(), 9)
	if _, r := check(refusing); r.Reason != ReasonRefused {
		t.Errorf("result = %+v, want a refusal", r)
	}
	if _, r := check(server); r.Outcome != Pass {
		t.Errorf("after a refusal: %+v, want a pass", r)
	}
	<-ends
}
