package linger

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/vrrp"
)

// How long the sockets stay after a fault, at an interval of 1 s.
const (
	shortGrace = 3 * time.Second // if the node cannot win the election
	grace      = 7 * time.Second
)

// fate is what becomes of the connections of the old master.
type fate string

const (
	finish     fate = "finish" // with a linger; without one they are reset at once
	resetNow   fate = "reset at once"
	resetSoon  fate = "reset after the short grace"
	resetLater fate = "reset after the grace"
)

// priorityWith returns the priority of a router with these trackers.
func priorityWith(factors ...track.Factor) track.EffectivePriority {
	return track.Effective(150, factors, track.EffectivePriority{}, true /* late */)
}

// down returns the priority of a router whose tracker is down.
func down(kind string, weight int) track.EffectivePriority {
	f := config.Tracker{Kind: kind, Weight: weight}.Factor()
	f.Status = track.Down
	return priorityWith(f)
}

func (m *machine) track(p track.EffectivePriority) {
	m.view.Priorities = map[string]track.EffectivePriority{"edge": p}
	m.advance()
}

// lose lets the master enter a state, and release its addresses to a node that has announced them.
func (m *machine) lose(state vrrp.State, reason vrrp.Reason) {
	role := desired.Role{State: state, Reason: reason}
	if state == vrrp.Leaving {
		m.become(role)
		role = desired.Role{State: vrrp.Init, Reason: vrrp.ReasonSuccessor}
	}
	role.Release.Announced = m.now.Add(time.Millisecond)
	m.in.Announced = func(*config.VRRP) time.Time { return role.Release.Announced }
	m.become(role)
}

// wantFate checks what the old master does from now on.
func (p *pair) wantFate(want fate) {
	p.Helper()
	p.exchange()
	hasLinger := p.old.view.Routers[0].Linger > 0
	if want == finish && hasLinger {
		p.pass(grace)
		p.old.want("during the linger", "hide")
		p.successor.want("during the linger", "relay")
		return
	}
	p.successor.want("without a linger")
	graces := map[fate]time.Duration{resetSoon: shortGrace, resetLater: grace}
	if grace, waits := graces[want]; waits {
		began := p.now
		for _, wait := range []time.Duration{closeTime, grace} {
			if due := began.Add(wait); !p.old.Next.Equal(due) {
				p.Errorf("the next step is due at %v, want %v", p.old.Next, due)
			}
			p.pass(time.Second)
		}
		p.pass(grace - 3*time.Second)
		p.old.want("during the grace")
		p.pass(time.Second)
	}
	p.old.want("in the end", "reset")
}

func TestFateOfConnectionsFollowsFromWhyTheRoleWasLost(t *testing.T) {
	healthy := priorityWith()
	lastResort := priorityWith(track.Factor{Status: track.Down, LastResort: true})
	follower := priorityWith(track.Factor{Status: track.Down, NotLeader: true})
	lowNumber := priorityWith(track.Factor{Status: track.Up, NumberFromFile: true, Number: -track.MaxWeight})
	lacking := healthy.WithLack("eth1 has no carrier")
	tests := []struct {
		name     string
		state    vrrp.State // the first state after Master that the director sees
		reason   vrrp.Reason
		priority track.EffectivePriority
		want     fate
	}{
		{"failover", vrrp.Leaving, vrrp.ReasonHandover, healthy, finish},
		{"maintenance", vrrp.Leaving, vrrp.ReasonMaintenance, healthy, finish},
		{"stop", vrrp.Leaving, vrrp.ReasonShutdown, healthy, finish},
		{"replaced by a reload", vrrp.Leaving, vrrp.ReasonRemoved, healthy, finish},
		{"speaker crashes in a handover", vrrp.Leaving, vrrp.ReasonResumed, healthy, finish},
		{"upgrade in a handover", vrrp.Leaving, vrrp.ReasonReplaced, healthy, finish},
		{"end of a handover", vrrp.Backup, vrrp.ReasonSuccessor, healthy, finish},
		{"late successor", vrrp.Init, vrrp.ReasonHandoverTimeout, healthy, finish},
		{"preferred node returns", vrrp.Backup, vrrp.ReasonHigherPriority, healthy, finish},
		{"higher address", vrrp.Backup, vrrp.ReasonHigherAddress, healthy, finish},
		{"earlier master returns", vrrp.Backup, vrrp.ReasonSeniority, healthy, finish},
		{"preferred node returns to a group", vrrp.Backup, vrrp.ReasonGroupYielded, healthy, finish},
		{"file", vrrp.Leaving, vrrp.ReasonTracker, down(config.TrackFile, 0), finish},
		{"file with a weight", vrrp.Backup, vrrp.ReasonHigherPriority, down(config.TrackFile, -60), finish},
		{"number in a file", vrrp.Leaving, vrrp.ReasonTracker, lowNumber, finish},

		{"check", vrrp.Leaving, vrrp.ReasonTracker, down(config.TrackCheck, 0), resetSoon},
		{"interface", vrrp.Leaving, vrrp.ReasonTracker, down(config.TrackInterface, 0), resetSoon},
		{"tracker, seen late", vrrp.Init, vrrp.ReasonSuccessor, down(config.TrackProcess, 0), resetSoon},
		{"negative weight", vrrp.Backup, vrrp.ReasonHigherPriority, down(config.TrackScript, -60), resetLater},
		{"positive weight", vrrp.Backup, vrrp.ReasonHigherPriority, down(config.TrackPing, 60), resetLater},
		{"weight in a group", vrrp.Backup, vrrp.ReasonGroupYielded, down(config.TrackService, -60), resetLater},
		{"keep_if_all_down", vrrp.Backup, vrrp.ReasonHigherPriority, lastResort, resetSoon},
		{"host lacks something", vrrp.Backup, vrrp.ReasonHigherPriority, lacking, resetSoon},
		{"tracker not checked", vrrp.Leaving, vrrp.ReasonWaiting, healthy, resetSoon},
		{"stall", vrrp.Backup, vrrp.ReasonStalled, healthy, resetLater},
		{"link down", vrrp.Init, vrrp.ReasonLinkDown, healthy, resetSoon},
		{"no source address", vrrp.Init, vrrp.ReasonNoSource, healthy, resetSoon},
		{"fault of the group", vrrp.Leaving, vrrp.ReasonGroupFault, healthy, resetSoon},
		{"link is back already", vrrp.Backup, vrrp.ReasonLinkUp, healthy, resetLater},
		{"tracker is back already", vrrp.Backup, vrrp.ReasonEligible, healthy, resetLater},
		{"group is back already", vrrp.Backup, vrrp.ReasonGroupFit, healthy, resetLater},
		{"speaker starts over", vrrp.Backup, vrrp.ReasonStart, healthy, resetLater},

		{"another leader", vrrp.Init, vrrp.ReasonNotLeader, follower, resetNow},
	}
	for _, test := range tests {
		for _, linger := range []time.Duration{0, longest} {
			t.Run(test.name+", linger "+linger.String(), func(t *testing.T) {
				p := newPair(t, linger, linger)
				p.old.track(test.priority)
				p.successor.become(desired.Role{State: vrrp.Master, Reason: vrrp.ReasonMasterResigned})
				p.old.lose(test.state, test.reason)
				p.wantFate(test.want)
			})
		}
	}
}

func TestMemberOfAGroupSharesTheFaultOfAnother(t *testing.T) {
	tests := map[vrrp.Reason]fate{vrrp.ReasonLinkDown: resetLater, vrrp.ReasonMaintenance: finish}
	for reason, want := range tests {
		p := newPair(t, longest, longest)
		p.old.addIPv6(desired.Role{State: vrrp.Init, Reason: reason})
		p.handOver()
		p.wantFate(want)
	}
}

func TestOperatorWhoMovesAFaultyNodeGetsNoGrace(t *testing.T) {
	commands := map[string]func(*machine){
		"stop":        func(m *machine) { m.view.Stopping = true },
		"maintenance": func(m *machine) { m.view.Maintenance = new(api.Maintenance) },
		"failover":    func(m *machine) { m.become(desired.Role{State: vrrp.Backup, Master: other, Ceded: true}) },
	}
	for name, command := range commands {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, longest, longest)
			p.old.track(down(config.TrackCheck, -10))
			p.handOver()
			command(p.old)
			p.wantFate(resetNow)
		})
	}
}

func TestSuccessorOfAFaultyMasterSetsNoRules(t *testing.T) {
	p := newPair(t, longest, longest)
	p.old.track(down(config.TrackCheck, -60))
	p.exchange()
	p.successor.become(desired.Role{State: vrrp.Master, Reason: vrrp.ReasonPreempted})
	p.successor.want("at the takeover")
}

func TestProxyMayStopOnceAHandoverHasBegun(t *testing.T) {
	p := newPair(t, longest, longest)
	p.old.become(desired.Role{State: vrrp.Leaving, Reason: vrrp.ReasonHandover})
	p.old.track(down(config.TrackCheck, 0))
	p.handOver()
	p.wantFate(finish)
}

func TestNodeThatRecoversGetsTheTimeForAnElection(t *testing.T) {
	p := newPair(t, 0, 0)
	p.old.track(down(config.TrackCheck, 0))
	p.old.lose(vrrp.Leaving, vrrp.ReasonTracker)
	p.pass(shortGrace - time.Second)
	p.old.track(priorityWith())
	p.old.become(desired.Role{State: vrrp.Backup, Reason: vrrp.ReasonEligible})
	p.pass(grace - shortGrace)
	p.old.want("during the election")
	p.pass(time.Second)
	p.old.want("after the election", "reset")
}

func TestRecoveryAfterTheGraceBeginsNoSecondOne(t *testing.T) {
	p := newPair(t, 0, 0)
	p.old.lose(vrrp.Init, vrrp.ReasonLinkDown)
	p.wantFate(resetSoon)
	p.old.giveWay(vrrp.ReasonLinkUp)
	p.old.want("as a backup", "reset")
}

func TestNothingIsResetWhileTheNodeStillHasTheAddress(t *testing.T) {
	p := newPair(t, 0, 0)
	pending := desired.Release{Pending: true}
	p.old.become(desired.Role{State: vrrp.Backup, Master: other, Reason: vrrp.ReasonSuccessor, Release: pending})
	p.old.want("before the announcement")
	p.old.release()
	p.wantFate(resetNow)
}

func TestClosedConnectionsGetNoGrace(t *testing.T) {
	p := newPair(t, longest, longest)
	p.old.track(down(config.TrackProcess, 0))
	p.old.lose(vrrp.Leaving, vrrp.ReasonTracker)
	p.pass(time.Second)
	if host := p.old.Host; len(host.Lost) != 1 || len(host.Gone) != 0 {
		t.Errorf("after a second, the lost VIPs are %v, and those that are gone are %v", host.Lost, host.Gone)
	}
}

func TestEachFaultHasItsOwnGrace(t *testing.T) {
	p := newPair(t, longest, longest)
	p.old.giveWay(vrrp.ReasonStalled)
	p.pass(grace - time.Second)
	p.old.become(desired.Role{State: vrrp.Master, Reason: vrrp.ReasonPreempted})
	p.pass(grace)
	p.old.want("after its return")
	p.successor.become(desired.Role{State: vrrp.Master, Reason: vrrp.ReasonMasterDown})
	p.old.giveWay(vrrp.ReasonStalled)
	p.wantFate(resetLater)
}

func TestGraceBeginsWhenTheNewMasterIsHeard(t *testing.T) {
	p := newPair(t, longest, longest)
	p.old.become(desired.Role{State: vrrp.Init, Reason: vrrp.ReasonLinkDown})
	p.successor.become(desired.Role{State: vrrp.Master, Reason: vrrp.ReasonMasterDown})
	p.pass(time.Minute)
	p.old.become(desired.Role{State: vrrp.Backup, Reason: vrrp.ReasonLinkUp})
	p.pass(time.Second)
	p.old.giveWay(vrrp.ReasonLinkUp)
	p.wantFate(resetLater)
}

func TestNewDirectorContinuesWhatItFinds(t *testing.T) {
	t.Run("grace", func(t *testing.T) {
		p := newPair(t, longest, longest)
		p.old.track(down(config.TrackCheck, 0))
		p.handOver()
		p.old.restart()
		p.wantFate(resetLater)
	})
	t.Run("grace after the tracker has recovered", func(t *testing.T) {
		p := newPair(t, longest, longest)
		p.old.track(down(config.TrackCheck, -60))
		p.handOver()
		p.old.track(priorityWith())
		p.old.restart()
		p.wantFate(resetLater)
	})
	t.Run("handover", func(t *testing.T) {
		p := newPair(t, longest, longest)
		p.old.become(desired.Role{State: vrrp.Leaving, Reason: vrrp.ReasonHandover})
		p.old.restart()
		p.exchange()
		p.handOver()
		p.wantFate(finish)
	})
	t.Run("end of a linger", func(t *testing.T) {
		p := newPair(t, longest, longest)
		p.handOver()
		p.pass(longest - time.Second)
		p.old.restart()
		p.pass(time.Second)
		p.wantFate(resetNow)
	})
}

func TestLastResortSetsNoRulesForItsRival(t *testing.T) {
	p := pairWithPause(t, 0, shortInterval)
	name := p.successor.view.Routers[0].Name
	p.successor.view.Priorities = map[string]track.EffectivePriority{
		name: priorityWith(track.Factor{Status: track.Down, LastResort: true}),
	}
	p.takeOverInSilence()
	p.pass(time.Second)
	p.successor.want("with a healthy second master")
}
