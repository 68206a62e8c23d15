package vrrp_test

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// lastResort returns a router that relieves masters of last resort and otherwise never preempts.
func lastResort(cfg vrrp.RouterConfig) vrrp.RouterConfig {
	cfg.LastResort = true
	cfg.Preempt = false
	return cfg
}

// A better node takes over at once, and the role stays there when the first one recovers.
func TestMasterOfLastResortIsRelieved(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(lastResort(config(200)))
		b.setRouters(lastResort(config(100)))
		time.Sleep(masterDown200)
		w.discardEvents()
		a.Standing("edge", vrrp.LastResort, "")
		time.Sleep(700 * time.Millisecond)
		w.want("3.21875s a sends 1",
			"3.828125s b sends 100", "3.828125s b: backup to master: took over from a lower priority",
			"3.828125s a sends 1", "3.828125s a: master to backup: higher priority heard",
			"3.828125s b: master to master: second master heard, staying master", "3.838125s b sends 100")
		a.Standing("edge", 200, "")
		time.Sleep(10 * time.Second)
		if got := b.status(); got.State != vrrp.Master {
			t.Errorf("b is %v after the return of a, want master", got.State)
		}
	})
}

func TestRoleStaysWhileAllNodesAreOfLastResort(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		for _, n := range []*node{a, b} { // b has the higher address
			cfg := lastResort(config(vrrp.LastResort))
			cfg.Preempt = true
			n.setRouters(cfg)
			time.Sleep(5 * time.Second)
		}
		if got := a.status(); got.State != vrrp.Master {
			t.Errorf("a is %v, want master", got.State)
		}
		a.crash()
		time.Sleep(5 * time.Second)
		if got := b.status(); got.State != vrrp.Master {
			t.Errorf("b is %v after the end of a, want master", got.State)
		}
	})
}

func TestGroupOfLastResortIsRelievedAsOne(t *testing.T) {
	inBubble(t, func(w *world) {
		group := func(priority uint8) (all []vrrp.RouterConfig) {
			for _, cfg := range dualStack(priority, priority) {
				all = append(all, lastResort(cfg))
			}
			return all
		}
		a, b := w.startGroupPair(group(200), group(100))
		a.Standing("edge", vrrp.LastResort, "")
		a.Standing("edge/ipv6", vrrp.LastResort, "")
		time.Sleep(time.Second)
		w.wantRoles(vrrp.Master, b)
		w.wantRoles(vrrp.Backup, a)
	})
}

// Without the setting the rules of the RFC apply to priority 1 too.
func TestPriorityOneIsOrdinaryByDefault(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		one := config(1)
		hundred := config(100)
		hundred.Preempt = false
		a.setRouters(one)
		time.Sleep(5 * time.Second)
		b.setRouters(hundred)
		time.Sleep(10 * time.Second)
		if got := a.status(); got.State != vrrp.Master {
			t.Errorf("a is %v, want master", got.State)
		}
	})
}

func TestNewBackupNamesTheMasterThatItRelieves(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.startNode("a", alpha), w.startNode("b", beta)
		a.setRouters(lastResort(config(vrrp.LastResort)))
		time.Sleep(4 * time.Second)
		b.setRouters(lastResort(config(100)))
		time.Sleep(time.Second)
		if got := b.status().Master; got != alpha {
			w.Errorf("master = %v, want %v", got, alpha)
		}
		time.Sleep(time.Second)
		if got := b.status().Displaced; got != alpha {
			w.Errorf("displaced = %v, want %v", got, alpha)
		}
	})
}
