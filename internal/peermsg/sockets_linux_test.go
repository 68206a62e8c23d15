package peermsg

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// twoNodes returns two namespaces, connected by interfaces with the same names at both ends.
func twoNodes(t *testing.T, interfaces int) (a, b *testenv.Netns, paths []Path) {
	a = testenv.NewNetns(t)
	b = testenv.NewNetns(t)
	for i := range interfaces {
		name := fmt.Sprintf("eth%d", i)
		connect(t, a, b, name, i)
		paths = append(paths, Path{Interface: name})
	}
	return a, b, paths
}

func connect(t *testing.T, a, b *testenv.Netns, name string, network int) {
	a.Connect(t, name, b)
	for i, ns := range []*testenv.Netns{a, b} {
		address := fmt.Sprintf("10.9.%d.%d/24", network, i+1)
		ns.Do(t, func() { must(t, testenv.SetUp(name, address)) })
	}
}

// startNode sends messages from a node on these paths until the test ends, and returns the datagrams that it receives.
func startNode(t *testing.T, ns *testenv.Netns, paths []Path) <-chan Datagram {
	ctx, cancel := context.WithCancel(t.Context())
	heard := make(chan Datagram)
	ended := make(chan struct{}, 2)
	u := NewUDP(slog.New(slog.DiscardHandler))
	sink := func(d Datagram) {
		select {
		case heard <- d:
		case <-ctx.Done():
		}
	}
	go func() {
		ns.Do(t, func() { must(t, u.Run(ctx, sink)) })
		ended <- struct{}{}
	}()
	go func() {
		again := time.NewTicker(20 * time.Millisecond)
		defer again.Stop()
		for ctx.Err() == nil {
			u.Send(paths, [][]byte{[]byte("x")})
			<-again.C
		}
		ended <- struct{}{}
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
		<-ended
	})
	return heard
}

// awaitFrom waits until a datagram has arrived on each path.
func awaitFrom(t *testing.T, heard <-chan Datagram, paths []Path) {
	t.Helper()
	silent := map[string]bool{}
	for _, p := range paths {
		silent[p.Interface] = true
	}
	limit := time.After(20 * time.Second)
	for len(silent) > 0 {
		select {
		case d := <-heard:
			delete(silent, d.Interface)
		case <-limit:
			t.Fatalf("nothing heard on %v", silent)
		}
	}
}

// The kernel lets one socket join 20 groups (igmp_max_memberships).
func TestMessagesPassOnManyInterfaces(t *testing.T) {
	a, b, paths := twoNodes(t, 23)
	heard := startNode(t, a, paths)
	startNode(t, b, paths)
	awaitFrom(t, heard, paths)
}

func TestMessagesPassOnAnInterfaceThatIsMadeAgain(t *testing.T) {
	a, b, paths := twoNodes(t, 1)
	heard := startNode(t, a, paths)
	startNode(t, b, paths)
	awaitFrom(t, heard, paths)
	for range 2 {
		a.Do(t, func() {
			l, err := netlink.LinkByName("eth0")
			must(t, err)
			must(t, netlink.LinkDel(l))
		})
		connect(t, a, b, "eth0", 0)
		awaitFrom(t, heard, paths)
	}
}

// Over IPv6 the socket uses the multicast membership of the speaker.
func TestMessagesOverIPv6UseMembershipOfTheSpeaker(t *testing.T) {
	a, b, paths := twoNodes(t, 1)
	paths[0].IPv6 = true
	for i, ns := range []*testenv.Netns{a, b} {
		ns.Do(t, func() {
			l, err := netlink.LinkByName("eth0")
			must(t, err)
			address, err := netlink.ParseAddr(fmt.Sprintf("fe80::%d/64", i+1))
			must(t, err)
			address.Flags = unix.IFA_F_NODAD
			must(t, netlink.AddrAdd(l, address))
			speaker, err := net.ListenPacket("udp6", ":0")
			must(t, err)
			t.Cleanup(func() { _ = speaker.Close() })
			ifi, err := net.InterfaceByName("eth0")
			must(t, err)
			group := &net.UDPAddr{IP: group6.AsSlice()}
			must(t, ipv6.NewPacketConn(speaker).JoinGroup(ifi, group))
		})
	}
	heard := startNode(t, a, paths)
	startNode(t, b, paths)
	awaitFrom(t, heard, paths)
}
