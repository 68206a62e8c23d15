package vrrp_test

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

func TestHandoverOnRequest(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config(200))
		b.setRouters(config(100))
		time.Sleep(masterDown200)
		w.discardEvents()
		a.Handover([]string{"edge", "no such router"})
		time.Sleep(skew100 + handoverOverlap)
		w.want("3.21875s a sends 0", "3.21875s a: master to leaving: handed over on request",
			"3.828125s b sends 100", "3.828125s b: backup to master: master resigned",
			"3.928125s a: leaving to backup: successor heard")
		if got := a.status(); !got.Ceded || got.Master != beta {
			w.Errorf("ceded %v to %v, want it ceded to %v", got.Ceded, got.Master, beta)
		}
	})
}

// A router that hands over to the preferred node may preempt again later.
func TestRouterPreemptsAfterHandingBack(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config(200))
		b.setRouters(config(100))
		time.Sleep(5 * time.Second)
		a.Handover([]string{"edge"})
		time.Sleep(5 * time.Second)
		b.Handover([]string{"edge"})
		time.Sleep(5 * time.Second)
		if got := b.status(); got.State != vrrp.Backup || got.Ceded {
			w.Errorf("after handing back it is %v, ceded %v, want a backup that may take over", got.State, got.Ceded)
		}
		a.setRouters(config(50))
		time.Sleep(5 * time.Second)
		if got := b.status(); got.State != vrrp.Master {
			w.Errorf("with the highest priority it is %v, want it master", got.State)
		}
		w.discardEvents()
	})
}

// A router that handed over for maintenance preempts again after its end.
func TestPreferredNodeReturnsAfterMaintenance(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config(200))
		b.setRouters(config(100))
		time.Sleep(5 * time.Second)
		a.Handover([]string{"edge"})
		time.Sleep(time.Second)
		held := config(200)
		held.Ineligible = vrrp.ReasonMaintenance
		a.setRouters(held)
		time.Sleep(time.Minute)
		w.discardEvents()
		held.Ineligible = vrrp.ReasonTracker // the server on this node starts only after the maintenance
		a.setRouters(held)
		time.Sleep(time.Second)
		a.setRouters(config(200))
		time.Sleep(5 * time.Second)
		if got := a.status(); got.State != vrrp.Master || got.Ceded {
			w.Errorf("after the maintenance it is %v, ceded %v, want it master again", got.State, got.Ceded)
		}
	})
}

// A Reclaim while the router is ineligible takes effect when it is eligible again.
func TestReclaimWorksWhileIneligible(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config(200))
		b.setRouters(config(100))
		time.Sleep(5 * time.Second)
		a.Handover([]string{"edge"})
		time.Sleep(time.Second)
		held := config(200)
		held.Ineligible = vrrp.ReasonTracker
		a.setRouters(held)
		time.Sleep(time.Second)
		a.Reclaim([]string{"edge"})
		time.Sleep(time.Second)
		w.discardEvents()
		a.setRouters(config(200))
		time.Sleep(5 * time.Second)
		if got := a.status(); got.State != vrrp.Master || got.Ceded {
			w.Errorf("when its tracker is up again it is %v, ceded %v, want it master again", got.State, got.Ceded)
		}
	})
}

func TestIneligibleRouterTakesNoPartUntilItIsEligible(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		held := config(200)
		held.Ineligible = vrrp.ReasonMaintenance
		a.setRouters(held)
		time.Sleep(10 * time.Second)
		w.want("0s a: init to init: maintenance")
		a.setRouters(config(200))
		w.want("10s a: init to backup: eligible again")
		time.Sleep(masterDown200)
		w.want("13.21875s a sends 200", "13.21875s a: backup to master: master silent")

		// The router is eligible again before the handover has ended.
		a.setRouters(held)
		w.want("13.21875s a sends 0", "13.21875s a: master to leaving: maintenance")
		a.setRouters(config(200))
		w.want("13.21875s a sends 200", "13.21875s a: leaving to master: eligible again")

		// The return of a link does not start an ineligible router.
		a.setRouters(held)
		time.Sleep(4 * time.Second)
		w.want("13.21875s a sends 0", "13.21875s a: master to leaving: maintenance",
			"17.21875s a: leaving to init: no successor heard")
		a.Link("eth0", false)
		a.Link("eth0", true)
		time.Sleep(10 * time.Second)
		w.want("17.21875s a: init to init: maintenance")
	})
}

func TestEligibleRouterStaysMasterOnlyWithoutSuccessor(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config(200))
		b.setRouters(config(100))
		time.Sleep(5 * time.Second)
		a.Standing("edge", 200, vrrp.ReasonTracker)
		for b.status().State != vrrp.Master {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Millisecond)
		a.Standing("edge", 200, "")
		if got := a.status().State; got != vrrp.Leaving {
			w.Errorf("after it has heard a successor it is %v, want it to end the handover", got)
		}
	})
}

func TestGroupStaysMasterWhenAllMembersAreEligibleAgain(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		first := config(200)
		second := config(200)
		first.Group = "both"
		second.Group = "both"
		second.Name = "second"
		second.VRID = first.VRID + 1
		a.setRouters(first, second)
		time.Sleep(5 * time.Second)
		want := func(state vrrp.State) {
			w.Helper()
			all, err := a.Status(w.Context())
			if err != nil || all[0].State != state || all[1].State != state {
				w.Fatalf("%+v, %v, want both %v", all, err, state)
			}
		}
		a.Standing(first.Name, 200, vrrp.ReasonTracker)
		a.Standing(second.Name, 200, vrrp.ReasonTracker)
		a.Standing(first.Name, 200, "")
		want(vrrp.Leaving)
		a.Standing(second.Name, 200, "")
		want(vrrp.Master)
	})
}

func TestGroupLeavesIfOneMemberHasHeardASuccessor(t *testing.T) {
	inBubble(t, func(w *world) {
		a, _ := w.startGroupPair(dualStack(200, 200), dualStack(100, 100))
		a.Standing("edge", 200, vrrp.ReasonTracker)
		w.discardEvents()
		w.injectAdvert(beta, 255, time.Second, vip)
		a.Standing("edge", 200, "")
		w.wantRoles(vrrp.Leaving, a)
	})
}

func TestFormerLeaderWaitsForNoSuccessor(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(200))
		time.Sleep(4 * time.Second)
		w.discardEvents()
		a.Standing("edge", 200, vrrp.ReasonNotLeader)
		w.want("4s a sends 0", "4s a: master to init: not the leader")
		a.Link("eth0", false)
		w.want("4s a: init to init: link down")
		a.Link("eth0", true)
		w.want("4s a: init to init: not the leader")

		// A handover that has begun for another reason ends too.
		a.Standing("edge", 200, "")
		time.Sleep(4 * time.Second)
		a.Standing("edge", 200, vrrp.ReasonTracker)
		w.discardEvents()
		a.Standing("edge", 200, vrrp.ReasonNotLeader)
		w.want("8s a: leaving to init: not the leader")
	})
}

func TestMasterRemembersWhyItDroppedAdverts(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		other := config(100)
		other.Version = 2
		a.setRouters(config(200))
		b.setRouters(other)
		time.Sleep(5 * time.Second)
		b.Link("eth0", false)
		time.Sleep(time.Minute)
		got := a.status()
		if got.Problem != "" || !strings.Contains(got.Rejected, "version 2 instead of 3") {
			w.Errorf("the problem is %q, and the last rejection %q", got.Problem, got.Rejected)
		}
		if got := a.status().Incompatible; got == nil || got.Why != "version 2 instead of 3" {
			w.Errorf("the incompatible router is %+v", got)
		}
		b.setRouters(config(250))
		b.Link("eth0", true)
		time.Sleep(10 * time.Second)
		if got := a.status(); got.Rejected != "" || got.Incompatible != nil {
			w.Errorf("after valid adverts the last rejection is %q, of %+v", got.Rejected, got.Incompatible)
		}
	})
}

func TestMasterForgetsDropsFromLongBeforeItsTakeover(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.startPair()
		w.injectAdvert(beta.Next(), 254, time.Second, vip)
		time.Sleep(5 * time.Second)
		a.crash()
		time.Sleep(5 * time.Second)
		if got := b.status(); got.State != vrrp.Master || got.Rejected != "" {
			w.Errorf("b is %v, and the last rejection %q", got.State, got.Rejected)
		}
	})
}

func TestCountersOfTransitionsAndLateness(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(200))
		time.Sleep(6 * time.Second) // the takeover after 3.2 s, and two adverts on time
		w.discardEvents()
		wantEntered := map[string]uint64{"backup": 1, "master": 1}
		if got := a.status().Entered; !maps.Equal(got, wantEntered) {
			w.Errorf("entered %v, want %v", got, wantEntered)
		}
		w.injectAdvert(beta, 255, time.Second, vip) // yielding makes no advert late
		lateness, err := a.Lateness(w.Context())
		if err != nil || lateness.Count() != 2 || lateness.Max != 0 {
			w.Errorf("lateness %+v, %v, want two adverts on time", lateness, err)
		}
	})
}
