package vrrp_test

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// RFC 9568, 6.4.3 and 6.4.2: a master advertises its new priority at once, and a
// backup of a higher one then lets its timer run out and takes over.
func TestStandingChangesThePriorityAtRunTime(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config(200))
		b.setRouters(config(100))
		time.Sleep(3500 * time.Millisecond)
		w.discardEvents()
		a.Standing("edge", 50, "")
		w.want("3.5s a sends 50")
		if got := a.status(); got.Priority != 50 {
			t.Errorf("priority %d, want 50", got.Priority)
		}
		time.Sleep(4 * time.Second)
		if got := b.status(); got.State != vrrp.Master {
			t.Errorf("b is %v, want master", got.State)
		}
		// A later Set replaces the priority. Setting the same value again changes nothing.
		w.discardEvents()
		a.Standing("edge", 200, "")
		a.Standing("edge", 200, "")
		time.Sleep(4 * time.Second)
		if got := a.status(); got.State != vrrp.Master {
			t.Errorf("a is %v, want master", got.State)
		}
	})
}

func TestStandingWithoutEligibilityHandsOver(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config(200))
		b.setRouters(config(100))
		time.Sleep(masterDown200)
		w.discardEvents()
		a.Standing("edge", 200, vrrp.ReasonTracker)
		time.Sleep(skew100 + handoverOverlap)
		w.want("3.21875s a sends 0", "3.21875s a: master to leaving: tracker down",
			"3.828125s b sends 100", "3.828125s b: backup to master: master resigned",
			"3.928125s a: leaving to init: successor heard")
		a.Standing("edge", 200, "")
		w.want("3.928125s a: init to backup: eligible again")
	})
}

func TestStandingAppliesToARouterThatWaitsForItsLink(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.Link("eth0", false)
		a.setRouters(config(255))
		a.Standing("edge", 255, vrrp.ReasonTracker)
		a.Link("eth0", true)
		w.want("0s a: init to init: tracker down")
	})
}

func TestStandingIgnoresUnknownRouters(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.Standing("edge", 50, "")
		a.setRouters(config(200))
		a.Standing("other", 50, vrrp.ReasonTracker)
		a.Standing("edge", 0, vrrp.ReasonTracker)
		time.Sleep(time.Second)
		w.want("0s a: init to backup: start")
		if got := a.status(); got.Priority != 200 || got.Ineligible != "" {
			t.Errorf("priority %d, ineligible %q, want 200 and eligible", got.Priority, got.Ineligible)
		}
	})
}

// A group starts when its last member becomes eligible, even if that one never ran before.
func TestGroupStartsWithItsLastEligibleMember(t *testing.T) {
	inBubble(t, func(w *world) {
		first := config(200)
		last := config(200)
		first.Name = "first"
		first.Group = "g"
		first.Ineligible = vrrp.ReasonTracker
		last.Name = "last"
		last.Group = "g"
		last.VRID = 52
		n := w.startNode("n", alpha)
		n.setRouters(first, last) // the group waits for the first one
		time.Sleep(time.Second)
		n.Standing("last", 200, vrrp.ReasonMaintenance)
		n.Standing("first", 200, "")
		n.Standing("last", 200, "")
		time.Sleep(4 * time.Second)
		want := []vrrp.State{vrrp.Master, vrrp.Master}
		if got := n.roles(); !slices.Equal(got, want) {
			t.Errorf("they are %v, want both master: nothing holds them back", got)
		}
	})
}
