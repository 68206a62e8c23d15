package vrrp_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

func TestShorterDelayCountsTheTimeWaited(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.startNode("a", alpha), w.startNode("b", beta)
		b.setRouters(config(100))
		time.Sleep(4 * time.Second)
		patient := config(200)
		patient.PreemptDelay = time.Hour
		a.setRouters(patient)
		time.Sleep(time.Minute)
		a.SetPreemption("edge", vrrp.Preemption{Preempt: true, PreemptDelay: -1})
		time.Sleep(time.Minute)
		if got := a.status().State; got != vrrp.Backup {
			t.Fatalf("during its delay, a is %v", got)
		}
		a.SetPreemption("edge", vrrp.Preemption{Preempt: true, PreemptDelay: time.Minute})
		time.Sleep(4 * time.Second)
		if got := a.status().State; got != vrrp.Master {
			t.Errorf("with a delay that has passed, a is %v", got)
		}
	})
}

func TestSetPreemptionReplacesEarlierSettings(t *testing.T) {
	inBubble(t, func(w *world) {
		cfg := config(200)
		cfg.DelayAfterStall = true
		cfg.ReclaimBelow = 100
		a := w.startNode("a", alpha)
		a.setRouters(cfg)
		a.SetPreemption("edge", vrrp.Preemption{})
		if got := a.status(); got.Preempt || got.DelayAfterStall || got.ReclaimBelow != 0 {
			w.Errorf("a setting has stayed: %+v", got.RouterConfig)
		}
	})
}

func TestBackupReportsEachPriorityOfItsMasterOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.startNode("a", alpha), w.startNode("b", beta)
		reports := make(chan uint8, 100)
		b.MasterPriorities(func(p vrrp.MasterPriority) { reports <- p.Priority })
		a.setRouters(config(200))
		b.setRouters(config(100))
		time.Sleep(time.Minute)
		a.Standing("edge", 150, "")
		time.Sleep(time.Minute)
		a.Handover([]string{"edge"})
		time.Sleep(time.Minute)
		b.Handover([]string{"edge"})
		time.Sleep(time.Minute)
		var got []uint8
		for len(reports) > 0 {
			got = append(got, <-reports)
		}
		if want := []uint8{200, 150, 150}; !slices.Equal(got, want) {
			t.Errorf("priorities %v, want %v", got, want)
		}
	})
}

func TestBackupReportsANewMasterWithTheSamePriority(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.startNode("a", alpha), w.startNode("b", beta)
		c := w.startNode("c", netip.MustParseAddr("198.51.100.3"))
		reports := make(chan netip.Addr, 100)
		c.MasterPriorities(func(p vrrp.MasterPriority) { reports <- p.Master })
		a.setRouters(config(200))
		time.Sleep(time.Minute)
		b.setRouters(config(200))
		c.setRouters(config(100))
		time.Sleep(time.Minute)
		a.crash()
		time.Sleep(time.Minute)
		var got []netip.Addr
		for len(reports) > 0 {
			got = append(got, <-reports)
		}
		if want := []netip.Addr{alpha, beta}; !slices.Equal(got, want) {
			t.Errorf("masters %v, want %v", got, want)
		}
	})
}
