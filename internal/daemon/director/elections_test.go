package director

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

var recipe = setup{withTracker, withKeep, withDelay, withLinger}

// onSite runs a test with the machines of a site, in fake time.
func onSite(t *testing.T, settings setup, test func(s *site, one, two *machine)) {
	synctest.Test(t, func(t *testing.T) {
		s := startSite(t, settings, discardLog())
		test(s, s.machines[0], s.machines[1])
	})
}

// waitOfPreferred returns what the status of a machine says about the wait of lvs1.
func (m *machine) waitOfPreferred() api.Wait {
	if wait := m.status().Routers[0].Nodes[0].Wait; wait != nil {
		return *wait
	}
	return api.Wait{}
}

func (m *machine) restartServer() {
	m.serverDead.Store(true)
	settle(5 * time.Second)
	m.serverDead.Store(false)
}

func TestBothNodesShowWhenTheAddressReturns(t *testing.T) {
	for _, settings := range []setup{recipe, {withTracker, withDelay, withUnits}} {
		onSite(t, settings, func(s *site, one, two *machine) {
			one.restartServer()
			settle(6 * time.Second)
			one.upgrade() // the delay continues
			settle(time.Second)
			asked := time.Now()
			waits := []api.Wait{one.waitOfPreferred(), two.waitOfPreferred()}
			for !one.hasAddress() {
				settle(requestEvery)
			}
			took := time.Since(asked)
			for _, w := range waits {
				wrongBy := (w.Left.Duration() - took).Abs()
				if w.Reason != string(policy.Higher) || wrongBy > 2*time.Second || took > 11*time.Second {
					t.Errorf("%v: the status has %+v, and the address returns after %v", settings, w, took)
				}
			}
			settle(2 * time.Second)
			if w := two.waitOfPreferred(); w != (api.Wait{}) {
				t.Errorf("%v: after the return, the status has %+v", settings, w)
			}
		})
	}
}

func TestWorseNodeSaysWhyItWaitsAndOutlivesAnUpgrade(t *testing.T) {
	onSite(t, setup{withTracker}, func(s *site, one, two *machine) {
		one.portClosed.Store(true)
		o := s.watch(one.restart)
		const want = "does not preempt: the firewall closes 80/tcp there"
		for _, m := range s.machines {
			if got := m.waitOfPreferred().Text; got != want || o.holder != "lvs2" {
				t.Errorf("%s holds the VIP, and %s says %q, want %q", o.holder, m.name, got, want)
			}
		}
		slowMessages := func() {
			s.loseMessages(true)
			one.upgrade()
			settle(policy.MessageTimeout - 100*time.Millisecond)
			s.loseMessages(false)
		}
		if o := s.watch(slowMessages); o.moves != 0 {
			t.Errorf("after an upgrade: %v", o)
		}
		if o := s.watch(one.repair); o.holder != "lvs1" || o.unserved > 0 {
			t.Errorf("with an open port: %v", o)
		}
	})
}

func TestPeakIsAWarningAndOutlivesAnUpgrade(t *testing.T) {
	onSite(t, recipe, func(s *site, one, two *machine) {
		warns := func() bool { return mentions(one.status().Problems, "is slow or hangs") }
		s.watch(one.peak)
		settle(peakAnswer) // the last slow check ends after the peak
		if warns() {
			t.Errorf("the warning outlasts the peak: %q", one.status().Problems)
		}
		one.upgrade()
		o := s.watch(func() {
			s.peak.Store(true)
			settle(time.Minute)
			if !warns() {
				t.Errorf("during a peak, the problems are %q", one.status().Problems)
			}
		})
		if o.moves != 0 {
			t.Errorf("a second peak: %v", o)
		}
	})
}

func TestStallOutlivesAnUpgrade(t *testing.T) {
	onSite(t, recipe, func(s *site, one, two *machine) {
		for _, returns := range []bool{true, false} {
			longStall(one)
			settle(breather)
			if one.hasAddress() != returns {
				t.Fatalf("lvs1 is back at once: %v, want %v", !returns, returns)
			}
			one.upgrade()
		}
	})
}

// The master believes that it is in time, but its advert arrives just after the takeover.
func TestAdvertThatCrossesATakeoverLeavesOneMaster(t *testing.T) {
	for _, settings := range []setup{{withUnits}, {withVMAC}, {withNoPreempt}, {withNoPreempt, withUnits}} {
		onSite(t, append(settings, withTracker), func(s *site, one, two *machine) {
			backupWaits := vrrp.MasterDownInterval(100, time.Second)
			o := s.watch(func() {
				s.lan.SetDelay(20 * time.Millisecond)
				one.stall(time.Until(one.lastAdvert.Load().Add(backupWaits - 5*time.Millisecond)))
			})
			crossed := two.lastAdvert.Load() != nil
			if !crossed || o.holder != "lvs1" || o.lasting || o.unserved > backupWaits+time.Second {
				t.Errorf("%v: lvs2 took over: %v; %v", settings, crossed, o)
			}
			if status := one.status(); !strings.HasPrefix(status.Pair.Text, "OK") {
				t.Errorf("%v: afterwards: %s", settings, status.Pair.Text)
			}
		})
	}
}

func TestSlowSuccessorIsNoSplitBrain(t *testing.T) {
	onSite(t, recipe, func(s *site, one, two *machine) {
		two.slowDown()
		if o := s.watch(one.failover); o != (outcome{holder: "lvs2", moves: 1}) {
			t.Errorf("the failover: %v", o)
		}
		for _, m := range s.machines {
			if events := m.node.splitBrainEvents(); len(events) > 0 {
				t.Errorf("%s reports %q", m.name, events)
			}
		}
	})
}

func TestMasterGivesWayEachTimeItsTrackerHasNoResult(t *testing.T) {
	onSite(t, recipe, func(s *site, one, two *machine) {
		for range 2 {
			if o := s.watch(one.blindTracker); o != (outcome{holder: "lvs2", moves: 1}) {
				t.Fatalf("without a result: %v", o)
			}
			status := two.status()
			note := status.Routers[0].Nodes[0].Hindrance
			if !strings.HasSuffix(status.Pair.Text, "but a tracker has no result on lvs1.") || note == "" {
				t.Errorf("lvs2 says %q, with the note %q", status.Pair.Text, note)
			}
			s.watch(one.repair)
			s.watch(one.failback)
		}
	})
}

func TestPeakOfTenMinutesMovesTheAddressThreeTimesAtMost(t *testing.T) {
	testenv.Long(t)
	testenv.Simulation(t)
	beginnings := map[string]func(*machine){
		"on the preferred node":   func(*machine) {},
		"on the other node":       (*machine).failover,
		"after an earlier peak":   (*machine).peak,
		"beside a patient backup": inTurn((*machine).peak, (*machine).restart),
	}
	for name, begin := range beginnings {
		onSite(t, recipe, func(s *site, one, _ *machine) {
			s.watch(func() { begin(one) })
			o := s.watch(func() {
				s.peak.Store(true)
				settle(10 * time.Minute)
				s.peak.Store(false)
			})
			if o.moves > 3 || o.unserved > 0 {
				t.Errorf("%s: %v", name, o)
			}
		})
	}
}

func TestPatienceWithASlowServerEnds(t *testing.T) {
	testenv.Simulation(t)
	onSite(t, recipe, func(s *site, one, two *machine) {
		one.peak()
		one.serverSlow.Store(true)
		settle(9 * time.Minute)
		if problems := one.status().Problems; !one.hasAddress() || !mentions(problems, "run haldir failover") {
			t.Errorf("after nine minutes, %s holds the VIP, and the problems are %q", s.holder(), problems)
		}
		one.upgrade()
		settle(time.Minute)
		if !two.serves() {
			t.Errorf("after ten minutes, %s holds the VIP", s.holder())
		}
	})
}

func TestPlannedStepsRefuseASuccessorWhoseScriptFails(t *testing.T) {
	onSite(t, setup{withScript}, func(s *site, one, two *machine) {
		const down = "script /bin/true is down"
		backend := one.node.director.backend
		wantRefusal := func(step string, all []api.Handover, err error) {
			testenv.Must(s, err)
			if len(all) != 1 || !all[0].NeedsForce || !strings.Contains(all[0].Problem, down) {
				t.Errorf("%s: %+v, want a refusal because %s", step, all, down)
			}
		}
		s.watch(func() { two.serverDead.Store(true) })
		status := one.status()
		note := status.Routers[0].Nodes[1].Hindrance
		if note != down || status.Pair.State != api.PairOK || len(status.Problems) > 0 {
			t.Errorf("the master says %q, with the note %q and the problems %q", status.Pair.Text, note, status.Problems)
		}
		result, err := backend.Failover(s.Context(), api.FailoverRequest{})
		wantRefusal("failover", result.Handovers, err)
		maintenance, err := backend.Maintenance(s.Context(), api.MaintenanceRequest{On: true})
		wantRefusal("maintenance on", maintenance.Handovers, err)

		_, err = backend.Failover(s.Context(), api.FailoverRequest{Force: true})
		testenv.Must(s, err)
		settle(time.Minute)
		if s.holder() != "lvs2" {
			t.Fatalf("after failover --force, %s holds the VIP", s.holder())
		}

		two.repair()
		s.watch(func() { one.serverDead.Store(true) })
		result, err = backend.Failback(s.Context(), api.FailbackRequest{})
		wantRefusal("failback", result.Handovers, err)
	})
}

func TestOverdueMaintenanceEndsOnceTheMasterFails(t *testing.T) {
	onSite(t, setup{withNegative, withMinor}, func(s *site, one, two *machine) {
		briefly := api.MaintenanceRequest{On: true, For: api.MillisecondsOf(time.Minute)}
		_, err := one.node.director.backend.Maintenance(s.Context(), briefly)
		testenv.Must(s, err)
		one.minorDead.Store(true)
		settle(2 * time.Minute)
		if one.status().Maintenance == nil {
			t.Fatal("the maintenance has ended beside a healthy master")
		}
		if o := s.watch(func() { two.serverDead.Store(true) }); o.holder != "lvs1" || o.lasting {
			t.Errorf("after the death of the master's server: %v", o)
		}
	})
}

func TestOverdueMaintenanceLastsBesideARouterThatFailsOnBothNodes(t *testing.T) {
	onSite(t, setup{withTracker, withOwner, withStaging}, func(s *site, one, two *machine) {
		briefly := api.MaintenanceRequest{On: true, For: api.MillisecondsOf(time.Minute)}
		_, err := one.node.director.backend.Maintenance(s.Context(), briefly)
		testenv.Must(s, err)
		one.portClosed.Store(true)
		one.minorDead.Store(true)
		two.minorDead.Store(true)
		settle(2 * time.Minute)
		if one.status().Maintenance == nil {
			t.Error("the maintenance has ended, although the port of the clients is closed")
		}
	})
}

func TestFailingScriptRefusesTheEndOfAMaintenanceButDoesNotProlongIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two := trackingPair(t, weighted(scripted, -5))
		defer one.end()
		defer two.end()
		backend := one.director.backend
		_, err := backend.Maintenance(t.Context(), api.MaintenanceRequest{On: true, For: api.MillisecondsOf(time.Minute)})
		testenv.Must(t, err)
		one.sendVerdict(scripted.Target(), healthcheck.Down)
		settle(election)
		result, err := backend.Maintenance(t.Context(), api.MaintenanceRequest{})
		testenv.Must(t, err)
		if len(result.Handovers) != 1 || !strings.Contains(result.Handovers[0].Problem, "script /uplink is down") {
			t.Errorf("maintenance off: %+v, want a refusal because of the script", result)
		}
		settle(time.Minute + election)
		if !one.holdsVIP() {
			t.Error("after the time of its maintenance, lvs1 has not returned")
		}
	})
}
