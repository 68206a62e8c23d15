package vrrp_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

func TestOnlyBackupSkipsTheSkewTime(t *testing.T) {
	giveUps := map[string]func(*node){
		"resigning":   func(a *node) { a.Standing("edge", 200, vrrp.ReasonTracker) },
		"last resort": func(a *node) { a.Standing("edge", vrrp.LastResort, "") },
	}
	tests := map[string]struct {
		peers      []netip.Addr
		toldBefore bool
		want       vrrp.State
	}{
		"told before":  {toldBefore: true, want: vrrp.Master},
		"told after":   {want: vrrp.Master},
		"a unicast":    {peers: []netip.Addr{alpha, beta}, want: vrrp.Master},
		"a third peer": {peers: []netip.Addr{alpha, beta, beta.Next()}, toldBefore: true, want: vrrp.Backup},
	}
	for how, giveUp := range giveUps {
		for name, c := range tests {
			t.Run(how+", "+name, func(t *testing.T) {
				inBubble(t, func(w *world) {
					a, b := w.startNode("a", alpha), w.startNode("b", beta)
					for n, priority := range map[*node]uint8{a: 200, b: 100} {
						cfg := lastResort(config(priority))
						cfg.Peers = c.peers
						n.setRouters(cfg)
					}
					time.Sleep(masterDown200)
					skip := vrrp.Preemption{LastResort: true, SkipSkew: true}
					if c.toldBefore {
						b.SetPreemption("edge", skip)
						time.Sleep(10 * time.Second)
					}
					w.wantRoles(vrrp.Backup, b)
					giveUp(a)
					time.Sleep(time.Millisecond)
					if !c.toldBefore {
						w.wantRoles(vrrp.Backup, b)
						b.SetPreemption("edge", skip)
						time.Sleep(time.Millisecond)
					}
					w.wantRoles(c.want, b)
				})
			})
		}
	}
}

func TestMasterThatHasRecoveredIsNotRelievedLater(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.startNode("a", alpha), w.startNode("b", beta)
		a.setRouters(lastResort(config(200)))
		b.setRouters(lastResort(config(100)))
		time.Sleep(masterDown200)
		a.Standing("edge", vrrp.LastResort, "")
		time.Sleep(20 * time.Millisecond)
		a.Standing("edge", 200, "")
		time.Sleep(20 * time.Millisecond)
		b.SetPreemption("edge", vrrp.Preemption{LastResort: true, SkipSkew: true})
		time.Sleep(10 * time.Second)
		w.wantRoles(vrrp.Master, a)
	})
}
