package probe

import (
	"net"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// deafen makes a socket drop all packets, like a machine that is gone.
func deafen(t *testing.T, conn *net.TCPConn) {
	t.Helper()
	testenv.Must(t, conn.SetKeepAlive(false))
	raw, err := conn.SyscallConn()
	testenv.Must(t, err)
	returnZero := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}
	dropAll := unix.SockFprog{Len: 1, Filter: &returnZero}
	attach := func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
	}
	testenv.Must(t, raw.Control(attach))
	if err != nil {
		testenv.Root(t) // newer kernels let only root filter TCP sockets
		t.Fatal(err)
	}
}

// The hanging connection has worked until just before the count.
func TestLastingCountsConnectionsByTheirState(t *testing.T) {
	listener, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	testenv.Must(t, err)
	defer func() { _ = listener.Close() }()
	opened, err := OpenLasting(t.Context(), addressOf(listener.Addr()), 4, testenv.Patience)
	testenv.Must(t, err)
	accept := func() *net.TCPConn {
		conn, err := listener.AcceptTCP()
		testenv.Must(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	closed := accept()
	testenv.Must(t, closed.Close())
	reset := accept()
	testenv.Must(t, reset.SetLinger(0))
	testenv.Must(t, reset.Close())
	hanging := accept()
	deafen(t, hanging)
	accept() // this one is kept

	const tick = 20 * time.Millisecond // more than a tick of the kernel's clock
	want := report.Lasting{
		Opened:  4,
		Kept:    1,
		Ended:   1,
		Broken:  2,
		Reset:   1,
		Hanging: 1,
		Errors:  []string{"connection reset by peer", "the other end is silent"},
	}
	afterLastPacket := time.Now().Add(tick)
	got := opened.Count(afterLastPacket)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("connections: %+v, want %+v", got, want)
	}
}

// Only a segment from the same port reaches what's left of the connection on the server.
func TestProbeConnectsAgainFromThePortOfAResetConnection(t *testing.T) {
	listener, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	testenv.Must(t, err)
	defer func() { _ = listener.Close() }()
	testenv.Must(t, listener.SetDeadline(time.Now().Add(testenv.Patience)))
	opened, err := OpenLasting(t.Context(), addressOf(listener.Addr()), 1, testenv.Patience)
	testenv.Must(t, err)
	first, err := listener.AcceptTCP()
	testenv.Must(t, err)
	testenv.Must(t, first.SetLinger(0))
	testenv.Must(t, first.Close())

	l := newLocal(nil)
	l.lasting = []Lasting{opened}
	l.stop = func() []blindPeriod { return nil }
	l.restore = func() error { return nil }
	_, _, err = l.Stop(t.Context())
	testenv.Must(t, err)
	second, err := listener.AcceptTCP()
	testenv.Must(t, err)
	defer func() { _ = second.Close() }()
	if got, want := second.RemoteAddr().String(), first.RemoteAddr().String(); got != want {
		t.Errorf("the probe connected from %s, want %s", got, want)
	}
}

func TestRemoteProbeOpensConnectionsForTheReturn(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	probeServer, visit := openServer(t)
	done := startVisit(t.Context(), visit)
	target := Target{
		Address:  addressOf(server.Listener.Addr()),
		Protocol: "http",
		Rate:     10,
		Lasting:  2,
	}
	options := Options{Targets: []Target{target}, Timeout: 10 * time.Second}
	testenv.Must(t, probeServer.Start(t.Context(), options))
	probeServer.BeforeReturn()
	got, _, err := probeServer.Stop(t.Context())
	testenv.Must(t, err)
	end := <-done
	testenv.Must(t, end.err)
	want := []report.Step{{Name: report.StepReturn, Opened: 2, Kept: 2}}
	if !reflect.DeepEqual(got.Steps, want) {
		t.Errorf("steps: %+v, want %+v", got.Steps, want)
	}
}
