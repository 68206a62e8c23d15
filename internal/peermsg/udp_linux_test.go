package peermsg

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// A peer accepts messages only from the address in its configuration. The kernel would choose a different source.
func TestPeersGetMessagesFromTheListedAddress(t *testing.T) {
	tests := []struct{ from, to string }{
		{"10.9.0.1", "10.9.0.2"},
		{"2001:db8:9::1", "2001:db8:9::2"},
		{"fe80::9:1", "fe80::9:2"},
	}
	for _, test := range tests {
		t.Run(test.from, func(t *testing.T) {
			from := netip.MustParseAddr(test.from)
			to := netip.MustParseAddr(test.to)
			a := testenv.NewNetns(t)
			b := testenv.NewNetns(t)
			a.Connect(t, "eth0", b)
			a.Do(t, func() {
				setUpEth0(t, to, "192.0.2.1/24", "2001:db8::1/64", "fe80::1/64", hostPrefix(from))
			})
			b.Do(t, func() {
				setUpEth0(t, from, "192.0.2.2/24", "2001:db8::2/64", "fe80::2/64", hostPrefix(to))
			})

			ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
			defer cancel()
			paths := []Path{{Interface: "eth0", IPv6: from.Is6(), Peers: []netip.Addr{from, to}}}
			heard := make(chan Datagram, 100)
			run := func(ns *testenv.Netns, text string, sink func(Datagram)) {
				u := NewUDP(slog.New(slog.DiscardHandler))
				ended := make(chan struct{})
				go func() {
					defer close(ended)
					ns.Do(t, func() { must(t, u.Run(ctx, sink)) })
				}()
				t.Cleanup(func() {
					cancel()
					<-ended
				})
				go func() {
					again := time.NewTicker(20 * time.Millisecond)
					for ctx.Err() == nil {
						u.Send(paths, [][]byte{[]byte(text)})
						<-again.C
					}
				}()
			}
			run(b, "b", func(d Datagram) {
				if string(d.Payload) == "a" {
					heard <- d
				}
			})
			run(a, "a", func(Datagram) {})
			select {
			case d := <-heard:
				if d.From.WithZone("") != from {
					t.Errorf("heard a from %v, want %v", d.From, from)
				}
			case <-ctx.Done():
				t.Errorf("%v hears nothing of %v", to, from)
			}
		})
	}
}

// hostPrefix returns the prefix of a single address.
func hostPrefix(a netip.Addr) string { return netip.PrefixFrom(a, a.BitLen()).String() }

// setUpEth0 adds addresses to eth0, and a route to the other node.
func setUpEth0(t *testing.T, other netip.Addr, prefixes ...string) {
	must(t, testenv.SetUp("eth0", prefixes...))
	eth0, err := netlink.LinkByName("eth0")
	must(t, err)
	hostMask := net.CIDRMask(other.BitLen(), other.BitLen())
	route := &netlink.Route{
		LinkIndex: eth0.Attrs().Index,
		Dst:       &net.IPNet{IP: other.AsSlice(), Mask: hostMask},
		Scope:     netlink.SCOPE_LINK,
	}
	must(t, netlink.RouteReplace(route))
}

// must reports an error without ending the test, so any goroutine may call it.
func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}
