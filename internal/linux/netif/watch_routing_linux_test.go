package netif

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var virtualRouting = Routing{
	Routes: []VirtualRoute{
		{Destination: netip.MustParsePrefix("198.51.100.0/24"), Kind: Blackhole, Table: 100},
		{Destination: netip.MustParsePrefix("2001:db8:1::/64"), Kind: Blackhole, Table: 100},
	},
	Rules: []VirtualRule{{From: netip.MustParsePrefix("192.0.2.100/32"), Table: 100, Priority: 1000}},
}

func setRouting(t *testing.T, desired Routing) {
	t.Helper()
	result, err := NewDirector().SetRouting(t.Context(), desired)
	must(t, err)
	must(t, result.Err())
}

// drainTypes returns the types of the notifications in the queue.
func drainTypes(t *testing.T, socket *nl.NetlinkSocket) (types []uint16) {
	t.Helper()
	buffer := make([]byte, nl.RECEIVE_BUFFER_SIZE)
	for {
		// socket.Receive with a short timeout would not do: on a busy machine it gives up before it reads the queue.
		n, _, err := unix.Recvfrom(socket.GetFd(), buffer, unix.MSG_DONTWAIT)
		if errors.Is(err, unix.EAGAIN) {
			return types
		}
		must(t, err)
		messages, err := syscall.ParseNetlinkMessage(buffer[:n])
		must(t, err)
		for _, m := range messages {
			types = append(types, m.Header.Type)
		}
	}
}

func TestOnlyDeletedRulesAndOurDeletedRoutesPassTheFilter(t *testing.T) {
	testenv.Root(t)
	socket, err := subscribeRouting()
	must(t, err)
	defer socket.Close()
	drainTypes(t, socket) // discard the notifications from before the filter was set
	// Create the link only now that the filter is set, because the kernel adds its routes in the background.
	newVeth(t, "eth0", "eth0p")
	setRouting(t, virtualRouting)
	other := &netlink.Route{
		Dst:      ipNet("203.0.113.0/24"),
		Type:     kindNumbers[Blackhole],
		Table:    100,
		Protocol: unix.RTPROT_BGP,
	}
	must(t, netlink.RouteAdd(other))
	must(t, netlink.RouteDel(other))
	setRouting(t, Routing{})
	var got []uint16
	want := []uint16{unix.RTM_DELRULE, unix.RTM_DELROUTE, unix.RTM_DELROUTE}
	testenv.Await(t, "notifications", func() bool {
		got = append(got, drainTypes(t, socket)...)
		return len(got) >= len(want)
	})
	if !slices.Equal(got, want) {
		t.Errorf("received messages of the types %v, want %v", got, want)
	}
}

func TestWatchRoutingReportsDeletions(t *testing.T) {
	newVeth(t, "eth0", "eth0p")
	ctx, cancel := context.WithCancel(t.Context())
	var reported atomic.Bool
	report := func() { reported.Store(true) }
	ended := make(chan error, 1)
	go func() { ended <- WatchRouting(ctx, report) }()
	// Delete repeatedly, because the watch may not have begun yet.
	deadline := time.Now().Add(testenv.Patience)
	for !reported.Load() && time.Now().Before(deadline) {
		setRouting(t, virtualRouting)
		setRouting(t, Routing{})
	}
	if !reported.Load() {
		t.Error("no deletion is reported")
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
