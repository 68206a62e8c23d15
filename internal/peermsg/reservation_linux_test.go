package peermsg

import (
	"errors"
	"log/slog"
	"net"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// bindAsNobody binds Port on the loopback interface, as a user who offers to share it.
func bindAsNobody(t *testing.T, ns *testenv.Netns) (fd int, err error) {
	const nobody = 65534
	ns.Do(t, func() {
		must(t, unix.Setfsuid(nobody)) // the kernel takes the owner of a socket from this thread's ID
		defer func() { must(t, unix.Setfsuid(0)) }()
		fd, err = unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	})
	testenv.Must(t, err)
	testenv.Must(t, unix.BindToDevice(fd, "lo"))
	testenv.Must(t, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1))
	testenv.Must(t, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1))
	return fd, unix.Bind(fd, &unix.SockaddrInet4{Port: Port})
}

// With such a socket, IP_PKTINFO would send through any interface.
func TestOtherUsersCannotBindThePortOnAnotherInterface(t *testing.T) {
	a, b, paths := twoNodes(t, 1)
	heard := startNode(t, b, paths)
	startNode(t, a, paths)
	awaitFrom(t, heard, paths)

	fd, err := bindAsNobody(t, a)
	defer unix.Close(fd)
	if !errors.Is(err, unix.EADDRINUSE) {
		t.Errorf("binding the port: %v, want %v", err, unix.EADDRINUSE)
	}
}

func TestTakenPortIsReportedUntilItIsFree(t *testing.T) {
	a, b, paths := twoNodes(t, 1)
	heard := startNode(t, b, paths)
	fd, err := bindAsNobody(t, a)
	testenv.Must(t, err)

	u := NewUDP(slog.New(slog.DiscardHandler))
	ended := make(chan struct{})
	t.Cleanup(func() { <-ended })
	go func() {
		defer close(ended)
		a.Do(t, func() { must(t, u.Run(t.Context(), func(Datagram) {})) })
	}()
	takenAfterSending := func() bool {
		u.Send(paths, [][]byte{[]byte("x")})
		return u.PortTaken()
	}
	testenv.Await(t, "the port counts as taken", takenAfterSending)
	arrived := 0
	testenv.Await(t, "the other node gets messages all the same", func() bool {
		if !takenAfterSending() {
			t.Error("the port counts as free")
		}
		select {
		case <-heard:
			arrived++
		default:
		}
		return arrived == 3
	})
	testenv.Must(t, unix.Close(fd))
	testenv.Await(t, "the port counts as free", func() bool { return !takenAfterSending() })
}

func TestOnlySendersWithoutARouterAreOnTheLink(t *testing.T) {
	a, _, _ := twoNodes(t, 1)
	a.Do(t, func() {
		must(t, netlink.RouteAdd(&netlink.Route{Gw: net.ParseIP("10.9.0.2")}))
		must(t, testenv.SetUp("eth0", "192.0.2.1/24"))
		if !onLink(Datagram{From: near, Interface: "eth0"}) {
			t.Errorf("%v is not on the link", near)
		}
		if onLink(Datagram{From: far, Interface: "eth0"}) {
			t.Errorf("%v is on the link", far)
		}
	})
}
