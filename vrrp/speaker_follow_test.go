package vrrp_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// A backup does not take over while Follow's callback returns false, and does so as soon as
// it returns true. A master stays master.
func TestFollowBlocksTakeover(t *testing.T) {
	inBubble(t, func(w *world) {
		var able atomic.Bool
		able.Store(true)
		n := w.startNode("n", alpha)
		n.Follow(able.Load)
		n.setRouters(config(200))
		time.Sleep(4 * time.Second)
		w.want("0s n: init to backup: start", "3.21875s n sends 200", "3.21875s n: backup to master: master silent")
		able.Store(false)
		time.Sleep(time.Second)
		w.want("4.21875s n sends 200")

		b := w.startNode("b", beta)
		b.Follow(able.Load)
		b.setRouters(config(100))
		time.Sleep(time.Second)
		n.crash()
		w.discardEvents()
		time.Sleep(time.Minute)
		w.wantNoEvents()
		able.Store(true)
		time.Sleep(vrrp.MinInterval)
		got := b.status()
		if got.State != vrrp.Master || got.Reason != vrrp.ReasonMasterDown {
			t.Errorf("it is %v (%s), want it to take over at once", got.State, got.Reason)
		}
		b.wantLogged("not taking over", 1)
		b.wantLogged("taking over again", 1)
		n.wantLogged("not taking over", 0)
	})
}

// Heartbeats continue while nothing happens, and adverts carry them without a turn of their own.
func TestHeartbeatsShareTheTurnsOfAdverts(t *testing.T) {
	inBubble(t, func(w *world) {
		var beats atomic.Int64
		n := w.startNode("n", alpha)
		countBeats := func(every time.Duration) int64 {
			n.Heartbeat(every, func() { beats.Add(1) })
			time.Sleep(time.Millisecond)
			before := beats.Load()
			time.Sleep(10 * time.Second)
			return beats.Load() - before
		}
		if got := countBeats(time.Second); got != 10 {
			t.Errorf("%d heartbeats in 10 s without routers, want 10", got)
		}
		n.setRouters(config(200))
		time.Sleep(4 * time.Second)
		got := countBeats(1500 * time.Millisecond)
		if got < 10 || got > 11 { // the link's keeper may cause one turn
			t.Errorf("%d heartbeats during 10 adverts, want one for each", got)
		}
		if got := countBeats(250 * time.Millisecond); got < 40 {
			t.Errorf("%d heartbeats in 10 s, want at least 40, also between the adverts", got)
		}
		w.discardEvents()
	})
}
