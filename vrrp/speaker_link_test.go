package vrrp_test

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

func (n *node) wantProblem(want string) {
	n.w.Helper()
	if got := n.status().Problem; got != want {
		n.w.Errorf("problem = %q, want %q", got, want)
	}
}

// wantLogged ends the Speaker, and asserts how often its log has a text.
func (n *node) wantLogged(text string, want int) {
	n.w.Helper()
	synctest.Wait()
	n.crash()
	if got := strings.Count(n.log.String(), text); got != want {
		n.w.Errorf("the log has %q %d times, want %d:\n%s", text, got, want, n.log)
	}
}

func TestMissingInterfaceIsRetriedOnceASecond(t *testing.T) {
	inBubble(t, func(w *world) {
		host := w.lan.Host("a", "eth0", alpha)
		host.SetExists(false)
		a := w.startNodeOn("a", host)
		a.setRouters(config(255))
		w.want("0s a: init to init: link down")
		a.wantProblem("opening eth0: no such interface")
		time.Sleep(2500 * time.Millisecond)
		host.SetExists(true)
		time.Sleep(time.Second)
		w.want("3s a sends 255", "3s a: init to master: address owner")
		a.wantProblem("")
		a.wantLogged("cannot use interface", 1)
	})
}

func TestLinkUpOpensPortAtOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		host := w.lan.Host("a", "eth0", alpha)
		host.SetExists(false)
		a := w.startNodeOn("a", host)
		a.setRouters(config(255))
		time.Sleep(2500 * time.Millisecond)
		w.want("0s a: init to init: link down")
		host.SetExists(true)
		a.Link("eth0", true)
		w.want("2.5s a sends 255", "2.5s a: init to master: address owner")
	})
}

func TestVanishedInterface(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(200))
		time.Sleep(masterDown200 + 500*time.Millisecond)
		w.discardEvents()
		a.host.SetExists(false)
		time.Sleep(time.Second) // the check at 4 s finds it
		w.want("4s a: master to init: link down")
		a.wantProblem("interface eth0 is gone")
		a.Standing("edge", 150, "")
		if got := a.status().Source; got.IsValid() {
			w.Errorf("source = %v without an interface", got)
		}
		time.Sleep(1500 * time.Millisecond)
		a.wantProblem("opening eth0: no such interface")
		a.host.SetExists(true)
		time.Sleep(time.Second)
		w.want("7s a: init to backup: link up")
	})
}

func TestFailedSendIsShown(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(255))
		time.Sleep(500 * time.Millisecond)
		w.discardEvents()
		a.host.FailSends(errors.New("no buffer space available"))
		time.Sleep(time.Second)
		w.wantNoEvents()
		a.wantProblem("no buffer space available")
		if got := a.status().Sent; got != 1 {
			w.Errorf("sent = %d, want 1: only adverts that left count", got)
		}
		a.host.FailSends(nil)
		time.Sleep(time.Second)
		w.want("2s a sends 255") // the times of the adverts are unchanged
		a.wantProblem("")
	})
}

// After a failed send, the Speaker checks the interface at once and not only within a
// second.
func TestFailedSendFindsTheInterfaceGone(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		cfg := config(255)
		cfg.Interval = 700 * time.Millisecond
		a.setRouters(cfg)
		time.Sleep(1100 * time.Millisecond)
		w.discardEvents()
		a.host.SetExists(false)
		time.Sleep(500 * time.Millisecond)
		w.want("1.4s a: master to init: link down")
	})
}

func TestCarrierChanges(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.Link("eth0", false)
		a.setRouters(config(200))
		time.Sleep(10 * time.Second)
		w.wantNoEvents()
		a.wantProblem("interface eth0 has no carrier")
		a.Link("eth0", true)
		w.want("10s a: init to backup: start")
		a.Link("eth0", true)
		time.Sleep(masterDown200)
		w.want("13.21875s a sends 200", "13.21875s a: backup to master: master silent")
		a.Link("eth1", false) // this interface is not used
		w.wantNoEvents()
		a.Link("eth0", false)
		a.Link("eth0", true) // a flap is Shutdown and Startup
		w.want("13.21875s a: master to init: link down", "13.21875s a: init to backup: link up")
	})
}

// A switch port may not forward yet when the carrier returns.
func TestOnlyAReturningCarrierProlongsTheWait(t *testing.T) {
	inBubble(t, func(w *world) {
		cfg := config(128)
		cfg.Interval = 100 * time.Millisecond
		a := w.startNode("a")
		a.setRouters(cfg)
		w.discardEvents()
		a.host.SetAddresses(alpha)
		a.Link("eth0", true) // reports the address
		time.Sleep(time.Second)
		w.wantTransitions("0s a: init to backup: start", "350ms a: backup to master: master silent")
		a.Link("eth0", false)
		a.Link("eth0", true)
		w.discardEvents()
		time.Sleep(time.Second)
		w.wantTransitions("2s a: backup to master: master silent")
	})
}

func TestLinkLossDuringHandoverEndsIt(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(255))
		w.discardEvents()
		done := make(chan error, 1)
		go func() { done <- a.Shutdown(w.Context()) }()
		w.want("0s a sends 0", "0s a: master to leaving: shutdown")
		a.Link("eth0", false)
		w.want("0s a: leaving to init: link down")
		if err := <-done; err != nil {
			w.Errorf("Shutdown = %v", err)
		}
	})
}

// RFC 9568, 5.1.1.1: the source is "the primary IPv4 address of the interface the
// packet is being sent from", never a virtual one, not even that of another router
// of this node.
func TestSourceIsNoVirtualAddress(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", vip, beta, alpha)
		second := config(254)
		second.Name = "second"
		second.VRID = 52
		second.Addresses = []netip.Addr{beta}
		first := config(254)
		first.Interval = 10 * time.Second
		second.Interval = 10 * time.Second
		a.setRouters(first, second)
		time.Sleep(31 * time.Second)
		w.discardEvents()
		all, err := a.Status(w.Context())
		if err != nil {
			w.Fatal(err)
		}
		for _, s := range all {
			if s.Source != alpha || s.Master != alpha {
				w.Errorf("%s: source %v, master %v, want %v", s.Name, s.Source, s.Master, alpha)
			}
		}
		a.host.SetAddresses(vip, beta)
		time.Sleep(11 * time.Second) // noticed within a second, but adverts may continue for an interval
		w.wantTransitions("42s a: master to init: no source address", "42s a: master to init: no source address")
	})
}

// The owner's address is "the real interface address" as well (RFC 9568, section 1.6).
func TestOwnerSendsFromItsOnlyAddress(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", vip)
		b := w.startNode("b", beta)
		b.setRouters(config(100))
		a.setRouters(config(255))
		time.Sleep(10 * time.Second)
		got := a.status()
		if got.State != vrrp.Master || got.Source != vip || got.Problem != "" {
			w.Errorf("the owner is %v, source %v, problem %q; want master from %v",
				got.State, got.Source, got.Problem, vip)
		}
		if got := b.status(); got.State != vrrp.Backup || got.Master != vip {
			w.Errorf("the other one is %v of %v, want backup of %v", got.State, got.Master, vip)
		}
	})
}

func TestNewOwnerUsesItsAddressAtOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", vip)
		a.setRouters(config(100))
		w.want("0s a: init to init: no source address")
		a.setRouters(config(255))
		w.want("0s a sends 255", "0s a: init to master: address owner")
	})
}

// An owner that is a last resort has a lower priority, but still its address.
func TestOwnerOfLastResortSendsFromItsOnlyAddress(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", vip)
		b := w.startNode("b", beta)
		b.setRouters(lastResort(config(100)))
		cfg := lastResort(config(255))
		cfg.Owner = true
		a.setRouters(cfg)
		time.Sleep(10 * time.Second)
		cfg.Priority = vrrp.LastResort
		a.setRouters(cfg)
		time.Sleep(10 * time.Second)
		owner := a.status()
		other := b.status()
		relieved := owner.State == vrrp.Backup && other.State == vrrp.Master
		if !relieved || owner.Source != vip {
			w.Errorf("next to another router, the owner is %v from %v, and the other one %v; "+
				"want backup from %v, and master",
				owner.State, owner.Source, other.State, vip)
		}
		b.crash()
		time.Sleep(10 * time.Second)
		got := a.status()
		if got.State != vrrp.Master || got.Source != vip || got.Problem != "" {
			w.Errorf("without a peer, the owner is %v from %v, problem %q; want master from %v",
				got.State, got.Source, got.Problem, vip)
		}
	})
}

// Two nodes with a direct cable both lose the carrier when one of them is switched off.
func TestRouterWithoutCarrierStaysMaster(t *testing.T) {
	inBubble(t, func(w *world) {
		cfg := config(100)
		cfg.WithoutCarrier = true
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(cfg)
		time.Sleep(5 * time.Second)
		b.setRouters(cfg)
		time.Sleep(5 * time.Second)
		w.discardEvents()
		a.crash()
		b.Link("eth0", false)
		time.Sleep(4 * time.Second)
		w.want("13.21875s b sends 100", "13.21875s b: backup to master: master silent")
		b.Link("eth0", true)
		time.Sleep(time.Second)
		if got := b.status(); got.State != vrrp.Master {
			w.Errorf("with the carrier back it is %v, want master", got.State)
		}
	})
}

// The port can notice the loss before Link reports it.
func TestRouterWithoutCarrierIgnoresOnlyThatError(t *testing.T) {
	inBubble(t, func(w *world) {
		cfg := config(255)
		cfg.WithoutCarrier = true
		a := w.startNode("a", alpha)
		a.setRouters(cfg)
		w.discardEvents()
		a.host.FailReceives(vrrp.ErrNoCarrier)
		w.wantNoTransitions()
		a.host.SetExists(false)
		time.Sleep(time.Second)
		w.wantTransitions("1s a: master to init: link down")
	})
}

// The other node may already be off when this one starts.
func TestRouterStartsWithoutCarrier(t *testing.T) {
	inBubble(t, func(w *world) {
		cfg := config(100)
		cfg.WithoutCarrier = true
		a := w.startNode("a", alpha)
		a.host.SetExists(false)
		a.Link("eth0", false)
		a.setRouters(cfg)
		time.Sleep(5 * time.Second)
		w.want("0s a: init to backup: start", "3.609375s a: backup to master: master silent")
		a.host.SetExists(true)
		a.Link("eth0", true)
		time.Sleep(time.Second)
		got := a.status()
		if got.State != vrrp.Master || got.Source != alpha || got.Sent == 0 {
			w.Errorf("with the link there it is %v, source %v, sent %d; want master, %v, some",
				got.State, got.Source, got.Sent, alpha)
		}
	})
}

func TestSourceChangesAtRunTime(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(255))
		w.discardEvents()
		time.Sleep(500 * time.Millisecond)
		a.host.SetAddresses(beta, alpha) // the current source still exists
		time.Sleep(time.Second)
		if got := a.status().Source; got != alpha {
			w.Errorf("source = %v, want still %v", got, alpha)
		}
		a.host.SetAddresses(beta)
		time.Sleep(time.Second) // the check at 2 s notices it
		var last netip.Addr
		for _, line := range w.takeEvents() {
			if !strings.Contains(line, "sends 255") {
				w.Errorf("unexpected %q: the role must not change", line)
			}
		}
		w.lan.Tap(func(f vrrptest.Frame) { last = f.Source })
		time.Sleep(time.Second)
		got := a.status()
		if got.Source != beta || got.Master != beta || last != beta {
			w.Errorf("source = %v, master = %v, on the wire %v, want %v", got.Source, got.Master, last, beta)
		}
	})
}

// An address that becomes virtual with a new configuration must not remain the source.
func TestSourceGivesWayToAVirtualAddress(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", beta, alpha)
		a.setRouters(config(255))
		w.discardEvents()
		cfg := config(255)
		cfg.Addresses = append(cfg.Addresses, beta)
		a.setRouters(cfg)
		w.discardEvents()
		if got := a.status().Source; got != alpha {
			w.Errorf("source = %v, want %v", got, alpha)
		}
	})
}

func TestAddressOfARemovedRouterIsNoSourceDuringItsHandover(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", vip, alpha)
		a.setRouters(config(255))
		w.discardEvents()
		a.setRouters()
		a.host.SetAddresses(vip, beta)
		time.Sleep(2 * time.Second)
		if got := a.status().Source; got != beta {
			w.Errorf("source = %v, want %v", got, beta)
		}
	})
}

func TestRouterWithoutCarrierNeedsASourceOnceTheCarrierIsBack(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha6)
		a.setRouters(config6(255))
		w.discardEvents()
		a.host.FailReceives(vrrp.ErrNoCarrier)
		w.discardEvents()
		a.host.FailReceives(nil)
		time.Sleep(time.Second)
		w.discardEvents()
		far := farRouter()
		far.WithoutCarrier = true
		a.setRouters(config6(255), far)
		w.want("1s a: init to init: no source address")
	})
}
