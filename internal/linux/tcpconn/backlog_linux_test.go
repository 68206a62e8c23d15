package tcpconn

import (
	"errors"
	"net"
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// onLoopback runs a test in a new namespace, with a server on port 80 that only accepts when it's told to.
func onLoopback(t *testing.T, test func(dial, accept func() *net.TCPConn)) {
	testenv.NewNetns(t).Do(t, func() {
		testenv.Must(t, testenv.SetUp("lo"))
		listener, err := net.Listen("tcp", ":80")
		testenv.Must(t, err)
		defer listener.Close()
		keep := func(conn net.Conn, err error) *net.TCPConn {
			testenv.Must(t, err)
			t.Cleanup(func() { _ = conn.Close() })
			return conn.(*net.TCPConn)
		}
		dial := func() *net.TCPConn { return keep(net.Dial("tcp", "127.0.0.1:80")) }
		test(dial, func() *net.TCPConn { return keep(listener.Accept()) })
	})
}

func TestBacklogOnlyMovesWhenTheServerAccepts(t *testing.T) {
	onLoopback(t, func(dial, accept func() *net.TCPConn) {
		var b Backlog
		expect := func(after string, length int, want bool) {
			next, accepted, err := b.Next(t.Context(), 80)
			if err != nil || accepted != want || next.Length != length {
				t.Errorf("after %s: %d are waiting, accepted is %t, and the error is %v", after, next.Length, accepted, err)
			}
			b = next
		}
		dial()
		second, third := dial(), dial()
		expect("three clients", 3, false)
		_ = accept().Close()
		dial()
		expect("one was served and another arrived", 3, true)
		testenv.Must(t, errors.Join(second.SetLinger(0), second.Close()))
		expect("one gave up with a reset", 3, false)
		testenv.Must(t, third.Close())
		expect("one gave up with a FIN", 3, false)
		accept()
		expect("the reset one was accepted", 2, true)
	})
}

func TestFlowsOnlyCountWhatTheProgramTransfers(t *testing.T) {
	onLoopback(t, func(dial, accept func() *net.TCPConn) {
		read := func() Flow {
			all, err := Flows(t.Context(), []netip.Addr{netip.MustParseAddr("127.0.0.1")})
			testenv.Must(t, err)
			for _, f := range all {
				if f.Local.Port() == 80 {
					return f
				}
			}
			return Flow{}
		}
		client := dial()
		if read().Accepted {
			t.Error("a waiting client counts as accepted")
		}
		server := accept()
		idle := read()
		_, err := client.Write([]byte("GET"))
		testenv.Must(t, errors.Join(err, client.CloseWrite()))
		if f := read(); !f.Accepted || f.Unread != 3 || f.Transferred != idle.Transferred {
			t.Errorf("with an unread request, the flow is %+v, and it was %+v", f, idle)
		}
		_, readErr := server.Read(make([]byte, 2))
		_, writeErr := server.Write([]byte("hello"))
		testenv.Must(t, errors.Join(readErr, writeErr))
		if f := read(); f.Unread != 1 || f.Transferred != idle.Transferred+7 {
			t.Errorf("after reading 2 bytes and writing 5, the flow is %+v, and it was %+v", f, idle)
		}
	})
}
