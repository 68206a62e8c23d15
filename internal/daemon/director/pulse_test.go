package director

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/splitbrain"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// bubblePulse returns a Pulse that uses the fake time of a bubble.
func bubblePulse() *supervisor.Pulse {
	start := time.Now().Add(-time.Hour)
	return supervisor.NewPulse(func() time.Duration { return time.Since(start) })
}

// A working director never misses a heartbeat. If its applier hangs, the node soon stops taking over, and the
// supervisor finally replaces the director.
func TestDirectorSendsHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pulse := bubblePulse()
		n := startAlone(t, func(n *testNode) { n.pulse = pulse })
		defer n.end()
		settle(election)
		lateAfterASecond := func() (director, applier bool) {
			settle(time.Second)
			director = pulse.Late(supervisor.Director) > 0
			applier = pulse.Late(supervisor.Applier) > 0
			return director, applier
		}
		for range 100 {
			if director, applier := lateAfterASecond(); director || applier {
				t.Fatalf("late: director %v, applier %v, while they work", director, applier)
			}
		}
		release := make(chan struct{})
		defer close(release)
		n.host.Hang(release)
		n.director.host.applier.Kick()
		time.Sleep(desired.ReleaseTimeout)
		if director, applier := lateAfterASecond(); director || !applier {
			t.Errorf("late: director %v, applier %v, want the applier, which is at the same thing for seconds",
				director, applier)
		}
		time.Sleep(stuckAfter)
		if director, _ := lateAfterASecond(); !director {
			t.Error("a director whose applier is stuck is not replaced")
		}
	})
}

// After a suspension, a node must first learn that another node is master, and must not announce anything before.
func TestNothingIsAnnouncedBeforeTheRoleIsKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network *vrrptest.Host
		n := startAlone(t, func(n *testNode) { network = n.network.(*vrrptest.Host) })
		defer n.end()
		settle(2 * election)
		if !n.holdsVIP() {
			t.Fatal("it is not master")
		}
		network.Sleep(time.Minute)
		n.director.Sure(t.Context(), time.Minute)
		if state, _ := n.role(); state != vrrp.Backup {
			t.Errorf("it is sure to announce, and %v", state)
		}
		outcome := n.director.host.applier.Outcome()
		if outcome.Generation < n.director.host.generation {
			t.Error("it is sure to announce, and the host has not followed the role")
		}
	})
}

// A question to the speaker would delay a takeover, so only a stall may cause one.
func TestPunctualAnnouncementWaitsOnlyAfterAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) { n.pulse = bubblePulse() })
		defer n.end()
		settle(2 * election)
		stall := func() { n.onLoop(func() { time.Sleep(3 * time.Second) }) }
		asksSpeaker := func() bool {
			var before, after uint64
			synctest.Wait()
			n.onLoop(func() { before = n.director.speaker.last.ID })
			n.director.Sure(t.Context(), 0 /* late */)
			n.onLoop(func() { after = n.director.speaker.last.ID })
			return after != before
		}
		if asksSpeaker() {
			t.Error("it asks without a stall")
		}
		stall()
		if !asksSpeaker() {
			t.Error("it does not ask after a stall")
		}
		if asksSpeaker() {
			t.Error("it asks twice for one stall")
		}
		stall()
		settle(2 * catchUpTime)
		if asksSpeaker() {
			t.Error("it asks long after a stall")
		}
	})
}

// A handover fails if the successor does not add the address. The master then takes it back, whatever preempt says.
func TestFailoverToAHalfDeadNodeIsUndone(t *testing.T) {
	tests := map[string]func(*config.VRRP){
		"default":       func(*config.VRRP) {},
		"preempt":       func(v *config.VRRP) { v.Preempt = false },
		"preempt_delay": func(v *config.VRRP) { v.PreemptDelay = time.Hour },
	}
	for name, change := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, master, backup := newTwoNodes(t)
				for _, n := range []*testNode{master, backup} {
					change(&n.config.VRRP[0])
					n.start()
					defer n.end()
				}
				settle(2 * election)
				backup.killDirector()
				result, err := master.director.backend.Failover(t.Context(), api.FailoverRequest{})
				testenv.Must(t, err)
				const want = "lvs2 became master, but no host answers for 192.0.2.100; this node has taken it back"
				if result.Done || !strings.Contains(result.Handovers[0].Problem, want) {
					t.Errorf("result %+v, want the problem %q", result, want)
				}
				for range 20 {
					if state, _ := master.role(); state != vrrp.Master || !master.holdsVIP() {
						t.Fatalf("lvs1 is %v, and has the address: %v", state, master.holdsVIP())
					}
					settle(time.Second)
				}
			})
		})
	}
}

// A second master has diverted clients. When it disappears, the remaining master must announce the addresses at once.
func TestAddressesOfASecondMasterThatDisappearsAreAnnouncedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lan, master, backup := startOnOneWire(t, time.Second)
		defer master.end()
		defer backup.end()
		lan.Partition([]string{"lvs1"}, []string{"lvs2"})
		settle(2 * election)
		if second, _ := backup.splitBrain(); second == nil {
			t.Fatal("no node noticed the second master")
		}
		settle(10 * time.Second) // until all announcements of the takeover are over
		backup.host.Did()
		change, err := master.host.ChangeAddresses(t.Context(), nil, nil, nil)
		testenv.Must(t, err)
		testenv.Must(t, change.Remove(t.Context()))
		master.killSpeaker()
		master.killDirector()
		settle(2*urgentInterval + splitbrain.MaxQueryTimeout)
		wantCalls(t, backup.host, "after the other one's end", "announce 192.0.2.100")
	})
}
