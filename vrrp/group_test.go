package vrrp

import (
	"net/netip"
	"testing"
	"time"
)

// masterGroup returns a group of two masters with priority 128.
func masterGroup(t *testing.T) (g *SyncGroup, leader, member *bench) {
	leader = masterBench(t, config(128))
	member = masterBench(t, config(128))
	return NewSyncGroup(leader.m, member.m), leader, member
}

// waitingMember returns a backup with priority 128 that hears no master, and waits for the rest of its group.
func waitingMember(t *testing.T) *bench {
	cfg := config(128)
	cfg.LastResort = true
	b := startedBench(t, cfg)
	NewSyncGroup(b.m, startedBench(t, cfg).m)
	b.wantNoAction(b.sleep(time.Minute))
	return b
}

// A last advert would disturb the node that has taken over in the meantime.
func TestGroupOfAStalledMemberYieldsSilently(t *testing.T) {
	g, leader, member := masterGroup(t)
	leader.stall(time.Minute)
	moves := g.Moves(leader.m, Master)
	if len(moves) != 1 || moves[0].Member != member.m {
		t.Fatalf("moves %+v, want one for the other member", moves)
	}
	member.want(member.step(moves[0].Event), "master to backup: own silence outlasted the peer's patience")
	member.wantNoAction(member.step(moves[0].Event))
	if moves := g.Moves(member.m, Master); len(moves) > 0 {
		t.Errorf("moves %+v, want none in a group of backups", moves)
	}
}

func TestMemberGivesItsLeaderAnIntervalToDecide(t *testing.T) {
	tests := []struct {
		name       string
		leaderWins bool            // just after the member has heard a better master
		heardAfter []time.Duration // the gaps between the adverts of that master
		want       State
	}{
		{"within the interval", false, []time.Duration{time.Second - 1}, Master},
		{"after the interval", false, []time.Duration{time.Second}, Backup},
		{"a later contest", false, []time.Duration{time.Minute}, Master},
		{"the leader has just won", true, []time.Duration{time.Second}, Master},
		{"the interval begins again after that", true, []time.Duration{time.Second, time.Second}, Master},
		{"the rival stays nevertheless", true, []time.Duration{time.Second, time.Second, time.Second}, Backup},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			_, leader, member := masterGroup(t)
			member.hear(alpha, 200)
			if test.leaderWins {
				leader.hear(alpha, 100)
			}
			for _, gap := range test.heardAfter {
				member.sleep(gap)
				member.hear(alpha, 200)
			}
			member.wantState(test.want)
		})
	}
}

func TestWaitingMemberNeedsNoTimer(t *testing.T) {
	events := map[string]func(*bench){
		"a resignation":           func(b *bench) { b.hear(alpha, 0) },
		"a master of last resort": func(b *bench) { b.hear(alpha, LastResort) },
		"a new priority":          func(b *bench) { b.configure(new(config(100))) },
		"a suspension":            func(b *bench) { b.step(Event{Kind: EventWake, Slept: time.Hour}) },
	}
	for name, happen := range events {
		t.Run(name, func(t *testing.T) {
			b := waitingMember(t)
			happen(b)
			if at, running := b.m.Deadline(); running {
				t.Errorf("the timer expires at %v", at)
			}
			b.want(b.step(Event{Kind: EventRise})[1:], "backup to master: master silent")
		})
	}
}

func TestWaitingMemberListensAgain(t *testing.T) {
	slower := config(128)
	slower.Interval = 2 * time.Second
	events := map[string]func(*bench){
		"its master is back": func(b *bench) { b.hear(alpha, 200) },
		"a new interval":     func(b *bench) { b.configure(&slower) },
	}
	for name, happen := range events {
		leader, member := waitingMember(t), waitingMember(t)
		g := NewSyncGroup(leader.m, member.m)
		happen(member)
		if moves := g.Moves(leader.m, Backup); len(moves) > 0 {
			t.Errorf("%s: the group takes over: %+v", name, moves)
		}
	}
}

func TestWaitingMemberRisesBesideAMaster(t *testing.T) {
	member := waitingMember(t)
	g := NewSyncGroup(masterBench(t, config(128)).m, member.m)
	for _, from := range []State{Init, Backup} {
		moves := g.Moves(member.m, from)
		if len(moves) != 1 || moves[0].Member != member.m || moves[0].Event.Kind != EventRise {
			t.Errorf("coming from %v: moves %+v, want it to rise once", from, moves)
		}
	}
}

func TestRiseDoesNotEndAHandoverThatIsStillWanted(t *testing.T) {
	held := config(128)
	held.Ineligible = ReasonMaintenance
	for _, cause := range []Event{{Kind: EventConfigure, Config: &held}, {Kind: EventHandover}} {
		b := masterBench(t, config(128))
		b.step(cause)
		b.wantNoAction(b.step(Event{Kind: EventRise, Reason: ReasonGroupMaster}))
	}
}

func TestOnlyTheLeaderKeepsTheFirstMasterWithoutPreemption(t *testing.T) {
	tests := map[string]struct {
		rival    netip.Addr
		priority uint8
		want     State
	}{
		"a member does not hold out":  {gamma, 200, Backup},
		"a member does not give back": {alpha, 100, Master},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			member := successorOfAlpha(t, 128)
			NewSyncGroup(masterBench(t, config(128)).m, member.m)
			member.hearTwice(test.rival, test.priority)
			member.wantState(test.want)
		})
	}
}

func TestOwnerInAGroupDoesNotWaitForItsLink(t *testing.T) {
	b := newBench(t, config(255))
	NewSyncGroup(b.m)
	b.step(Event{Kind: EventStart, Settled: b.now.Add(time.Second)})
	if at, running := b.m.Deadline(); running {
		t.Errorf("the timer expires at %v", at)
	}
}
