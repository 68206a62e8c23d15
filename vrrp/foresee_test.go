package vrrp_test

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

func TestForeseeCallsBeforeTakeover(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config(200))
		b.setRouters(config(100))
		time.Sleep(4 * time.Second)
		w.discardEvents()
		b.Foresee(func(t vrrp.Transition) {
			w.note("b: foresees %s to %s in %v", t.From, t.To, time.Until(t.At))
		})
		time.Sleep(2 * time.Second)
		w.want("4.21875s a sends 200", "5.21875s a sends 200")
		a.crash()
		time.Sleep(4 * time.Second)
		w.want("8.823125s b: foresees backup to master in 5ms",
			"8.828125s b sends 100", "8.828125s b: backup to master: master silent",
			"9.828125s b sends 100")
	})
}

// A call for each of a thousand takeovers would delay the processes that set up the addresses.
func TestForeseeLimitsItsCalls(t *testing.T) {
	inBubble(t, func(w *world) {
		n := w.startNode("n", alpha)
		n.Foresee(func(t vrrp.Transition) { w.note("n: foresees %s", t.Router) })
		first := config(200)
		second := config(190)
		second.Name = "other"
		second.VRID = 52
		n.setRouters(first, second)
		w.discardEvents()
		time.Sleep(3300 * time.Millisecond)
		w.want("3.21375s n: foresees edge", "3.21875s n sends 200", "3.21875s n: backup to master: master silent",
			"3.2578125s n sends 190", "3.2578125s n: backup to master: master silent")
	})
}
