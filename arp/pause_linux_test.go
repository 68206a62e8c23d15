package arp

import (
	"bytes"
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

func TestPausedListenerHearsClaimsWithoutAPacketSocket(t *testing.T) {
	l := newLAN(t)
	master := l.addHost(t, vip6.String()+"/64")
	port, err := Open("br0")
	must(t, err)
	defer func() { _ = port.Close() }()
	a := NewAnnouncer(Open, discardLog())
	claims := make(chan Claim, 1)
	ended := make(chan error, 1)
	t.Cleanup(func() { must(t, <-ended) })
	go master.ns.Do(t, func() {
		held := func(a netip.Addr) bool { return a == vip6 }
		ended <- a.Claims(t.Context(), "eth0", held, func(c Claim) { syncx.Offer(claims, c) })
	})

	for _, sockets := range []int{1, 0, 1} {
		a.PauseEarly(sockets == 0)
		testenv.Await(t, "the change of the socket", func() (met bool) {
			master.ns.Do(t, func() { met = testenv.IPPacketSockets(t) == sockets })
			return met
		})
		for len(claims) > 0 {
			<-claims
		}
		testenv.Await(t, "a claim", func() bool {
			must(t, port.Announce(AdvertisementForm, vip6))
			return len(claims) > 0
		})
		if c := <-claims; !c.Announced || !bytes.Equal(c.MAC, l.bridge.HardwareAddr) {
			t.Errorf("with %d packet sockets: %+v, want an announcement of %v", sockets, c, l.bridge.HardwareAddr)
		}
	}
}

func TestPortReceivesNoIPPackets(t *testing.T) {
	newLAN(t).addHost(t).ns.Do(t, func() {
		port, err := Open("eth0")
		must(t, err)
		defer func() { _ = port.Close() }()
		if n := testenv.IPPacketSockets(t); n != 0 {
			t.Errorf("%d packet sockets for IP, want none", n)
		}
	})
}
