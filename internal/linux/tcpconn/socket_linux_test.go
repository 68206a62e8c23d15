package tcpconn

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestSocketIsAwaitedBetweenARequestAndItsAnswer(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	testenv.Must(t, err)
	defer client.Close()
	server, err := listener.Accept()
	testenv.Must(t, err)
	defer server.Close()

	local := netip.MustParseAddrPort(listener.Addr().String())
	isAwaited := func() bool {
		sockets, err := readSockets(setOf([]netip.Addr{local.Addr()}), true /* withActivity */)
		testenv.Needs(t, "tcp_diag", err)
		return slices.ContainsFunc(sockets, func(s Socket) bool { return s.Local == local && s.Awaited })
	}
	if isAwaited() {
		t.Error("a silent client counts as waiting")
	}
	testenv.Await(t, "a client that waits", func() bool { // repeated, because the kernel's clock ticks slowly
		_, err := client.Write([]byte{1})
		return err == nil && isAwaited()
	})
	_, err = server.Write([]byte{1})
	testenv.Must(t, err)
	if isAwaited() {
		t.Error("the client still counts as waiting after the answer")
	}
}
