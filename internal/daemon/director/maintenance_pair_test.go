package director

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/handover"
	"github.com/haldir-lb/haldir/internal/daemon/pairsync"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func (n *testNode) maintain(request api.MaintenanceRequest) api.MaintenanceResult {
	n.t.Helper()
	alice := asUser(n.t.Context(), "alice")
	result, err := n.director.backend.Maintenance(alice, request)
	if err != nil {
		n.t.Error(err)
	}
	return result
}

// The other node decides, as if the command had been given there.
func TestMaintenanceOfTheOtherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startKeyed(t)
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		forAnHour := api.MaintenanceRequest{
			On:     true,
			Node:   "lvs1",
			Reason: "disk",
			For:    api.MillisecondsOf(time.Hour),
		}
		r := two.maintain(forAnHour)
		if !r.Done || one.holdsVIP() || !two.holdsVIP() {
			t.Errorf("the master: %+v; lvs1 holds the address: %v, lvs2: %v", r, one.holdsVIP(), two.holdsVIP())
		}
		m := one.director.maintenance
		asOrdered := m != nil && m.By.User == "alice on lvs2" && m.Reason == "disk"
		if !asOrdered || time.Until(m.Until) < 59*time.Minute {
			t.Errorf("the maintenance is %+v, want the one by alice", m)
		}
		r = one.maintain(api.MaintenanceRequest{On: true, Node: "lvs2"})
		stillNeeded := strings.HasPrefix(r.Refused, handover.StillNeeded+" (edge: ")
		if r.Done || !stillNeeded || !two.holdsVIP() {
			t.Errorf("the last node in the election: %+v, want it refused", r)
		}
		events, _ := one.events(0)
		if !mentions(events, "maintenance of lvs2: refused there") {
			t.Errorf("events %q do not show the refusal", events)
		}
		r = two.maintain(api.MaintenanceRequest{Node: "lvs1"})
		if !r.Done || one.director.maintenance != nil {
			t.Errorf("off: %+v, and the maintenance is %+v", r, one.director.maintenance)
		}
		settle(election)

		p.kill("lvs2")
		settle(election)
		r = one.maintain(api.MaintenanceRequest{On: true, Node: "lvs2"})
		if r.Later == "" {
			t.Errorf("a node that is away: %+v, want it to follow later", r)
		}
		one.killDirector()
		_ = one.endDirector()
		one.startDirector()
		settle(2 * pairsync.ExchangeInterval)
		p.start("lvs2")
		settle(2 * pairsync.ExchangeInterval)
		if two.director.maintenance == nil || !one.holdsVIP() {
			t.Errorf("after its return the maintenance is %+v, and lvs1 holds the address: %v",
				two.director.maintenance, one.holdsVIP())
		}
	})
}

// The nodes have different keys, so an order for the other node waits. The status shows it, and the opposite order
// replaces it. A new key cancels it, but not the orders that have taken effect.
func TestWaitingMaintenance(t *testing.T) {
	testenv.Simulation(t)
	other := secret.Key{ID: 2, Secret: "the key of one node"}
	third := secret.Key{ID: 3, Secret: "a new key"}
	tests := map[string]func(p *pairOfNodes){
		"replaced": func(p *pairOfNodes) {
			r := p.nodes["lvs2"].maintain(api.MaintenanceRequest{Node: "lvs1"})
			if r.Later == "" {
				p.Errorf("off: %+v, want it to wait", r)
			}
			p.lines.setKeys("192.0.2.1", other)
		},
		"its key is replaced": func(p *pairOfNodes) { p.lines.setKeys("192.0.2.2", pairKey) },
		"both have a new key after none": func(p *pairOfNodes) {
			p.lines.setKeys("192.0.2.1")
			p.lines.setKeys("192.0.2.2")
			settle(2 * pairsync.ExchangeInterval)
			p.lines.setKeys("192.0.2.1", third)
			p.lines.setKeys("192.0.2.2", third)
		},
		"followed": func(p *pairOfNodes) { p.lines.setKeys("192.0.2.1", other) },
	}
	for name, end := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startKeyed(t)
				defer p.end()
				one := p.nodes["lvs1"]
				two := p.nodes["lvs2"]
				two.order("disable", "192.0.2.12")
				p.lines.setKeys("192.0.2.2", other)
				settle(2 * pairsync.ExchangeInterval)
				r := two.maintain(api.MaintenanceRequest{On: true, Node: "lvs1"})
				if !strings.Contains(r.Later, "it has a different pair key") {
					t.Errorf("with different keys: %+v, want it to wait", r)
				}
				settle(time.Minute)
				wanted := []string{
					"lvs1 will go into maintenance as soon as it can be reached: alice on lvs2 requested that 1m",
					"ago (haldir maintenance off lvs1 replaces the request)",
				}
				for _, want := range wanted {
					if got := two.problems(); !strings.Contains(got, want) {
						t.Errorf("problems %q, want %q", got, want)
					}
				}
				events, _ := two.events(0)
				if !mentions(events, "maintenance of lvs1: on as soon as it can be reached") {
					t.Errorf("events %q do not show the order", events)
				}
				end(p)
				settle(3*pairsync.ExchangeInterval + election)
				got := two.problems()
				if strings.Contains(got, "as soon as") || strings.Contains(got, "can't reach") {
					t.Errorf("in the end, the problems are %q", got)
				}
				m := one.director.maintenance
				inMaintenance := m != nil
				wantMaintenance := name == "followed"
				if inMaintenance != wantMaintenance {
					t.Errorf("in the end, the maintenance is %+v", m)
				}
				for node, n := range p.nodes {
					if got := n.overrides(); got != "disabled by alice on lvs2: a disk" {
						t.Errorf("in the end, %s has the orders %q", node, got)
					}
				}
			})
		})
	}
}

// Each operator wants the other node out of the election. Whatever the time between the two orders, one node stays.
func TestCrossingMaintenancesLeaveOneNode(t *testing.T) {
	for delay := time.Duration(0); delay <= 1200*time.Millisecond; delay += 300 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			p := startKeyed(t)
			defer p.end()
			var results [2]api.MaintenanceResult
			var done sync.WaitGroup
			for i, name := range []string{"lvs1", "lvs2"} {
				done.Go(func() {
					if name == "lvs2" {
						time.Sleep(delay)
					}
					request := api.MaintenanceRequest{On: true, Node: peerOf[name]}
					results[i] = p.nodes[name].maintain(request)
				})
			}
			done.Wait()
			settle(2 * election)
			one := p.nodes["lvs1"]
			two := p.nodes["lvs2"]
			oneHolds := one.holdsVIP() != two.holdsVIP()
			oneIsDone := results[0].Done != results[1].Done
			if !oneHolds || !oneIsDone {
				t.Errorf("after %v: lvs1 holds the address: %v, lvs2: %v; results %+v",
					delay, one.holdsVIP(), two.holdsVIP(), results)
			}
		})
	}
}
