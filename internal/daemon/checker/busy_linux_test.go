package checker

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestServerIsOnlyBusyWithOtherClientsAndAQueue(t *testing.T) {
	testenv.NewNetns(t).Do(t, func() {
		testenv.Must(t, testenv.SetUp("lo", "192.0.2.100/32"))
		listener, err := net.Listen("tcp4", ":80")
		testenv.Must(t, err)
		t.Cleanup(func() { _ = listener.Close() })
		connect := func(to string, accept bool) {
			conn, err := net.Dial("tcp", to)
			testenv.Must(t, err)
			t.Cleanup(func() { _ = conn.Close() })
			if accept {
				accepted, err := listener.Accept()
				testenv.Must(t, err)
				t.Cleanup(func() { _ = accepted.Close() })
			}
		}
		expect := func(situation string, want diagnosis) {
			if got := examineServer(t.Context(), netip.MustParseAddrPort("127.0.0.1:80"), true); got != want {
				t.Errorf("%s, the diagnosis is %d, want %d", situation, got, want)
			}
		}
		connect("127.0.0.1:80", true)
		expect("if it accepts the check, as docker-proxy does", unclear)
		connect("192.0.2.100:80", false)
		expect("if it only has the check's connection", hung)
		connect("127.0.0.1:80", true) // accepts the client
		expect("with a client", busy)
	})
}

func TestServerThatLimitsItsRateIsBusy(t *testing.T) {
	testenv.NewNetns(t).Do(t, func() {
		testenv.Must(t, testenv.SetUp("lo"))
		listener, err := net.Listen("tcp4", ":80")
		testenv.Must(t, err)
		defer listener.Close()
		const clients = 200
		for range clients {
			conn, err := net.Dial("tcp", "127.0.0.1:80")
			testenv.Must(t, err)
			defer conn.Close()
			_, _ = conn.Write([]byte("?"))
			_ = conn.(*net.TCPConn).CloseWrite()
		}
		at := netip.MustParseAddrPort("127.0.0.1:80")
		if got := examineServer(t.Context(), at, true); got != hung {
			t.Errorf("before it accepts anyone, the diagnosis is %d", got)
		}
		go func() {
			for range time.Tick(watchFor / 10) {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				_, _ = conn.Read(make([]byte, 1))
				_, _ = conn.Write([]byte("!"))
				_ = conn.Close()
			}
		}()
		if got := examineServer(t.Context(), at, true); got != busy {
			t.Errorf("while it works through its queue, the diagnosis is %d", got)
		}
	})
}
