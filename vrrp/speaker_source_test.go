package vrrp_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

var global6 = netip.MustParseAddr("2001:db8::1")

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
	inBubble(t, func(w *world) {
		host := w.lan.Host("a", "eth0", alpha6)
		a := w.startNodeOn("a", host)
		a.setRouters(config6(255), farRouter())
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
		host.SetAddresses(global6, alpha6)
		time.Sleep(time.Second)
		one, two = statuses()
		bothMasters := one.State == vrrp.Master && two.State == vrrp.Master
		rightSources := one.Source == alpha6 && two.Source == global6
		if !bothMasters || !rightSources || two.Problem != "" {
			w.Errorf("routers = %+v and %+v, want masters that send from %v and %v", one, two, alpha6, global6)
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
		synctest.Wait()
		cfg.Peers = []netip.Addr{second, netip.MustParseAddr("203.0.113.2")}
		a.setRouters(cfg)
		synctest.Wait()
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

// farRouter returns an owner over IPv6 that needs the source global6, because its peer is not link-local.
func farRouter() vrrp.RouterConfig {
	far := config6(255)
	far.Name = "far"
	far.VRID = 52
	far.Addresses = []netip.Addr{netip.MustParseAddr("2001:db8::101")}
	far.Peers = []netip.Addr{global6, global6.Next()}
	return far
}

func TestLostSourceMayReturnWithinTheShortestInterval(t *testing.T) {
	inBubble(t, func(w *world) {
		far := farRouter()
		far.Interval = 100 * time.Millisecond
		a := w.startGroupNode("a", alpha6, global6)
		a.setRouters(config6(255), far)
		w.discardEvents()
		a.host.SetAddresses(alpha6)
		a.Link("eth0", true)
		time.Sleep(2 * time.Second)
		w.wantTransitions("100ms a far: master to init: no source address")
		if all, _ := a.Status(w.Context()); all[1].Source.IsValid() {
			w.Errorf("source = %v, want none", all[1].Source)
		}
	})
}

func TestNewRouterReportsAMissingSourceAtOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startGroupNode("a", alpha6)
		a.setRouters(config6(255))
		w.discardEvents()
		a.setRouters(config6(255), farRouter())
		w.want("0s a far: init to init: no source address")
		a.host.SetPending(global6)
		a.Link("eth0", true)
		w.wantNoEvents()
		all, _ := a.Status(w.Context())
		if far := all[1]; far.Reason != vrrp.ReasonNoSource || !strings.Contains(far.Problem, "duplicates") {
			w.Errorf("reason %q, problem %q, want it to wait for the kernel", far.Reason, far.Problem)
		}
		a.wantLogged("using interface", 1)
	})
}

func TestAdvertsOfOneBatchKeepTheirSources(t *testing.T) {
	inBubble(t, func(w *world) {
		near := config6(255)
		near.Peers = []netip.Addr{beta6}
		w.lan.Tap(func(f vrrptest.Frame) { w.note("%v sends to %v", f.Source, f.Destination) })
		w.startNode("a", alpha6, global6).setRouters(near, farRouter())
		w.discardEvents()
		time.Sleep(time.Second)
		w.want("1s fe80::1 sends to fe80::2", "1s 2001:db8::1 sends to 2001:db8::2")
	})
}
