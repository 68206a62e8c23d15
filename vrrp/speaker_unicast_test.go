package vrrp_test

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

func unicast(priority uint8) vrrp.RouterConfig {
	cfg := config(priority)
	cfg.Peers = []netip.Addr{alpha, beta} // the same list on both
	return cfg
}

func TestUnicastElectionAndHandover(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		// A multicast router with the same VRID, which must not receive the adverts.
		c := w.startNode("c", netip.MustParseAddr("198.51.100.9"))
		a.setRouters(unicast(200))
		b.setRouters(unicast(100))
		w.discardEvents()
		time.Sleep(4300 * time.Millisecond)
		w.want("3.21875s a sends 200", "3.21875s a: backup to master: master silent", "4.21875s a sends 200")
		got := b.status()
		if got.Received != 2 || got.Master != alpha || len(got.Dropped) != 0 {
			w.Errorf("b received %d, master %v, dropped %v", got.Received, got.Master, got.Dropped)
		}
		if got := a.status(); got.Sent != 2 {
			w.Errorf("a sent %d, want 2: none to itself", got.Sent)
		}
		if err := a.Shutdown(w.Context()); err != nil {
			w.Error(err)
		}
		w.want("4.3s a sends 0", "4.3s a: master to leaving: shutdown",
			"4.909375s b sends 100", "4.909375s b: backup to master: master resigned",
			"5.009375s a: leaving to init: successor heard")
		c.setRouters(config(250))
		time.Sleep(10 * time.Second)
		got = b.status()
		ignoresMulticast := got.Dropped["destination"] > 0 && got.Received == 3
		if got.State != vrrp.Master || !ignoresMulticast {
			w.Errorf("b is %v, received %d, dropped %v; want master that ignores multicast",
				got.State, got.Received, got.Dropped)
		}
	})
}

func TestUnicastStrangersAreDropped(t *testing.T) {
	inBubble(t, func(w *world) {
		b := w.startNode("b", beta)
		b.setRouters(unicast(100))
		w.discardEvents()
		stranger := netip.MustParseAddr("198.51.100.9")
		advert := vrrp.Packet{
			VRID:      51,
			Priority:  250,
			Interval:  time.Second,
			Addresses: []netip.Addr{vip},
		}
		m, err := advert.Append(nil, stranger, beta)
		if err != nil {
			w.Fatal(err)
		}
		for range 36 {
			w.lan.Inject(vrrp.Datagram{Source: stranger, Destination: beta, TTL: 255, Payload: m})
			time.Sleep(100 * time.Millisecond)
		}
		const elapsed = 3600 * time.Millisecond
		time.Sleep(masterDown100 - elapsed)
		w.want("3.609375s b sends 100", "3.609375s b: backup to master: master silent")
		want := map[string]uint64{"not a peer": 36}
		if d := cmp.Diff(want, b.status().Dropped); d != "" {
			w.Errorf("dropped (-want +got):\n%s", d)
		}
	})
}

// Peers and mode may change at run time without a change of role.
func TestPeersChangeAtRunTime(t *testing.T) {
	inBubble(t, func(w *world) {
		var destinations []netip.Addr
		w.lan.Tap(func(f vrrptest.Frame) { destinations = append(destinations, f.Destination) })
		a := w.startNode("a", alpha)
		a.setRouters(config(255))
		w.discardEvents()
		cfg := config(255)
		cfg.Peers = []netip.Addr{beta}
		a.setRouters(cfg)
		w.discardEvents()
		a.setRouters(config(255))
		w.wantNoEvents()
		sameAddress := cmp.Comparer(func(x, y netip.Addr) bool { return x == y })
		want := []netip.Addr{vrrp.Group, beta, vrrp.Group}
		if d := cmp.Diff(want, destinations, sameAddress); d != "" {
			w.Errorf("destinations (-want +got):\n%s", d)
		}
	})
}

// If one peer cannot be reached, the others still get their adverts. The problem is logged
// once.
func TestUnicastSendFailureIsShownAndLoggedOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.host.FailSendsTo(beta, errors.New("no route"))
		cfg := config(255)
		cfg.Peers = []netip.Addr{beta, netip.MustParseAddr("198.51.100.9")}
		a.setRouters(cfg)
		time.Sleep(10 * time.Second)
		if got := a.status(); got.Sent != 11 || !strings.Contains(got.Problem, "no route") {
			w.Errorf("sent %d, problem %q; want 11 to the other peer, and the problem", got.Sent, got.Problem)
		}
		a.host.FailSendsTo(beta, nil)
		time.Sleep(time.Second)
		if got := a.status(); got.Problem != "" {
			w.Errorf("problem = %q, want none", got.Problem)
		}
		a.crash()
		if n := strings.Count(a.log.String(), "no route"); n != 1 {
			w.Errorf("%d log lines, want 1", n)
		}
	})
}

// Changes that concern only received adverts take effect at run time too. The Speaker does
// not keep the caller's slice.
func TestReceiveChecksChangeAtRunTime(t *testing.T) {
	inBubble(t, func(w *world) {
		b := w.startNode("b", beta)
		cfg := unicast(100)
		b.setRouters(cfg)
		w.discardEvents()
		advert := vrrp.Packet{
			VRID:      51,
			Priority:  50,
			Interval:  time.Second,
			Addresses: []netip.Addr{vip},
		}
		m, err := advert.Append(nil, alpha, beta)
		if err != nil {
			w.Fatal(err)
		}
		inject := func() vrrp.RouterStatus {
			w.lan.Inject(vrrp.Datagram{Source: alpha, Destination: beta, TTL: 200, Payload: m})
			w.discardEvents()
			return b.status()
		}
		cfg.Peers[0] = netip.MustParseAddr("198.51.100.9")
		got := inject()
		if got.Received != 1 {
			w.Errorf("received %d, dropped %v, want the advert of a peer", got.Received, got.Dropped)
		}
		cfg = unicast(100)
		cfg.MinTTL = 255
		b.setRouters(cfg)
		w.discardEvents() // Set returns before the loop has applied the new config
		got = inject()
		if got.Received != 1 || got.Dropped["TTL below the minimum"] != 1 {
			w.Errorf("received %d, dropped %v, want one below the minimum", got.Received, got.Dropped)
		}
	})
}
