package vrrp_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// Both nodes have another address before the one in the list of peers.
func TestUnicastAdvertsComeFromTheListedAddress(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", netip.MustParseAddr("203.0.113.1"), alpha)
		b := w.startNode("b", netip.MustParseAddr("203.0.113.2"), beta)
		a.setRouters(unicast(200))
		b.setRouters(unicast(100))
		time.Sleep(10 * time.Second)
		if got := a.status(); got.State != vrrp.Master || got.Source != alpha {
			w.Errorf("a is %v and sends from %v, want a master that sends from %v", got.State, got.Source, alpha)
		}
		got := b.status()
		followsA := got.State == vrrp.Backup && got.Master == alpha
		if !followsA || got.Source != beta || len(got.Dropped) != 0 {
			w.Errorf("b = %+v, want a backup of %v that drops nothing", got, alpha)
		}
	})
}

// Routers on one interface have different sources, depending on their peers.
func TestEachListOfPeersHasItsSource(t *testing.T) {
	global := netip.MustParseAddr("2001:db8::1")
	other := netip.MustParseAddr("2001:db8::2")
	near := config6(255)
	far := config6(255)
	far.Name = "far"
	far.VRID = 52
	far.Addresses = []netip.Addr{netip.MustParseAddr("2001:db8::101")}
	far.Peers = []netip.Addr{global, other}
	inBubble(t, func(w *world) {
		host := w.lan.Host("a", "eth0", alpha6)
		a := w.startNodeOn("a", host)
		a.setRouters(near, far)
		time.Sleep(time.Second)
		statuses := func() (near, far vrrp.RouterStatus) {
			w.discardEvents()
			all, err := a.Status(w.Context())
			if err != nil || len(all) != 2 {
				w.Fatalf("Status = %+v, %v", all, err)
			}
			return all[0], all[1]
		}
		one, two := statuses()
		if one.State != vrrp.Master || one.Source != alpha6 || one.Problem != "" {
			w.Errorf("the multicast router = %+v, want a master that sends from %v", one, alpha6)
		}
		if two.State != vrrp.Init || !strings.Contains(two.Problem, "no non-virtual address") {
			w.Errorf("the unicast router = %v with problem %q, want one that misses an address", two.State, two.Problem)
		}
		host.SetAddresses(global, alpha6)
		time.Sleep(time.Second)
		one, two = statuses()
		bothMasters := one.State == vrrp.Master && two.State == vrrp.Master
		rightSources := one.Source == alpha6 && two.Source == global
		if !bothMasters || !rightSources || two.Problem != "" {
			w.Errorf("routers = %+v and %+v, want masters that send from %v and %v", one, two, alpha6, global)
		}
		host.SetAddresses(alpha6)
		time.Sleep(2 * time.Second)
		one, two = statuses()
		twoLostSource := two.State == vrrp.Init && two.Reason == vrrp.ReasonNoSource
		if one.State != vrrp.Master || !twoLostSource {
			w.Errorf("routers are %v and %v (%v), want the one whose address is gone in init",
				one.State, two.State, two.Reason)
		}
	})
}

// New peers may need a different source. The role does not change.
func TestNewPeersHaveTheirSource(t *testing.T) {
	inBubble(t, func(w *world) {
		second := netip.MustParseAddr("203.0.113.1")
		a := w.startNode("a", alpha, second)
		cfg := unicast(255)
		a.setRouters(cfg)
		time.Sleep(time.Second)
		cfg.Peers = []netip.Addr{second, netip.MustParseAddr("203.0.113.2")}
		a.setRouters(cfg)
		time.Sleep(time.Second)
		if got := a.status(); got.Source != second || got.Entered["master"] != 1 {
			w.Errorf("sends from %v, was master %d times; want %v and once", got.Source, got.Entered["master"], second)
		}
	})
}

// systemd-networkd and NetworkManager delete an address for a moment when they set up an
// interface again.
func TestAddressThatReturnsWithinAnIntervalChangesNothing(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config(200))
		b.setRouters(config(100))
		time.Sleep(5 * time.Second)
		w.discardEvents()
		removeAddressesFor := func(d time.Duration) {
			for _, n := range []*node{a, b} {
				n.host.SetAddresses()
				n.Link("eth0", true) // reports the change
			}
			time.Sleep(d)
			a.host.SetAddresses(alpha)
			b.host.SetAddresses(beta)
			a.Link("eth0", true)
			b.Link("eth0", true)
			time.Sleep(5 * time.Second)
		}
		for _, d := range []time.Duration{0, time.Millisecond, 990 * time.Millisecond} {
			removeAddressesFor(d)
			w.wantNoTransitions()
		}
		removeAddressesFor(1010 * time.Millisecond)
		if got := a.status(); got.Entered["init"] != 1 {
			w.Errorf("a was in init %d times, want once, after an interval without an address", got.Entered["init"])
		}
	})
}

func TestStatusHasTheAddressesOfTheMasterIfTheyDiffer(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		both := config(200)
		both.Addresses = []netip.Addr{vip, netip.MustParseAddr("192.0.2.101")}
		a.setRouters(both)
		b.setRouters(config(100))
		time.Sleep(5 * time.Second)
		if got := b.status().HeardAddresses; !slices.Equal(got, both.Addresses) {
			w.Errorf("heard addresses %v, want %v", got, both.Addresses)
		}
		both.Priority = 100
		b.setRouters(both)
		time.Sleep(2 * time.Second)
		if got := b.status().HeardAddresses; got != nil {
			w.Errorf("heard addresses %v, want none: they are the same", got)
		}
	})
}
