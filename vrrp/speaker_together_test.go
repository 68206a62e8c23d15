package vrrp_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// Routers that became master at nearly the same time advertise together from then on, at
// the time of the first one. A router that is far off keeps its own time.
func TestAdvertsThatAreNearlyDueLeaveTogether(t *testing.T) {
	inBubble(t, func(w *world) {
		named := func(name string, vrid, priority uint8) vrrp.RouterConfig {
			c := config(priority)
			c.Name, c.VRID = name, vrid
			return c
		}
		first := named("a", 1, 255)
		near := named("b", 2, 255)
		far := named("c", 3, 255)
		n := w.startNode("n", alpha)
		n.setRouters(first)
		w.want("0s n sends 255", "0s n: init to master: address owner")
		time.Sleep(9 * time.Millisecond)
		n.setRouters(first, near)
		w.want("9ms n sends 255", "9ms n: init to master: address owner")
		time.Sleep(100 * time.Millisecond)
		n.setRouters(first, near, far)
		w.want("109ms n sends 255", "109ms n: init to master: address owner")
		time.Sleep(2 * time.Second)
		w.want("1s n sends 255", "1s n sends 255", "1.109s n sends 255",
			"2s n sends 255", "2s n sends 255", "2.109s n sends 255")
	})
}

func TestVeryManyRoutersAdvertiseInBatches(t *testing.T) {
	const vridAt = 1
	type router struct {
		six  bool
		vrid uint8
	}
	for vrids, wantBatches := range map[uint8]int{100: 1, 250: 3} {
		inBubble(t, func(w *world) {
			latest := make(map[router]time.Time) // guarded by w.mu
			w.lan.Tap(func(f vrrptest.Frame) {
				w.mu.Lock()
				defer w.mu.Unlock()
				r := router{six: f.Source.Is6(), vrid: f.Message[vridAt]}
				if before, known := latest[r]; known && f.At.Sub(before) > time.Second {
					w.Errorf("%+v is silent for %v", r, f.At.Sub(before))
				}
				latest[r] = f.At
			})
			var routers []vrrp.RouterConfig
			for i := range vrids {
				for _, r := range dualStack(150, 150) {
					r.VRID = i + 1
					r.Group = fmt.Sprint(i)
					r.Name = fmt.Sprint(r.Family(), i) // so the members of a group are far apart in the order of names
					routers = append(routers, r)
				}
			}
			w.startNode("n", alpha, alpha6).setRouters(routers...)
			synctest.Sleep(8 * time.Second)

			w.mu.Lock()
			defer w.mu.Unlock()
			batches := make(map[time.Time]bool)
			for r, at := range latest {
				batches[at] = true
				if other := latest[router{six: !r.six, vrid: r.vrid}]; other != at {
					w.Errorf("the group %d advertises at %v and %v", r.vrid, at, other)
				}
			}
			if len(latest) != len(routers) || len(batches) != wantBatches {
				w.Errorf("%d routers advertise in %d batches, want %d", len(latest), len(batches), wantBatches)
			}
		})
	}
}
