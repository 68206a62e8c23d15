package vrrp

import (
	"testing"
	"time"
)

// After a change of state, a machine forgets what concerned only the previous state.

func TestTakeoverReasonIsNotStale(t *testing.T) {
	b := startedBench(t, config(128))
	b.hear(alpha, 0)
	b.sleep(500 * time.Millisecond)
	b.wantState(Master) // "master resigned"
	b.sleep(10 * time.Millisecond)
	b.hear(alpha, 200)
	b.want(b.sleep(3500*time.Millisecond), "send 128", "backup to master: master silent")
}

func TestNewMasterReportsSecondMasterAtOnce(t *testing.T) {
	cfg := config(128)
	cfg.Interval = 10 * time.Millisecond
	b := masterBench(t, cfg)
	report := "master to master: second master heard, staying master"
	b.want(b.hearWithInterval(alpha, 1, cfg.Interval), report)
	b.hearWithInterval(alpha, 200, cfg.Interval)
	b.sleep(35 * time.Millisecond)
	b.wantState(Master)
	b.want(b.hearWithInterval(alpha, 1, cfg.Interval), report)
}

func TestAnswerIsNotLaterThanTheNextAdvert(t *testing.T) {
	cfg := config(128)
	cfg.Interval = 100 * time.Millisecond
	b := masterBench(t, cfg) // 10 ms after the takeover
	b.want(b.stall(185*time.Millisecond), "send 128 100ms")
	b.wantDeadline(5 * time.Millisecond)
	b.wantNoAction(b.hear(alpha, 0))
	b.wantDeadline(5 * time.Millisecond)
}

// The duration of the silence shows which backup may have taken over.
func TestStalledMasterReportsItsSilence(t *testing.T) {
	b := masterBench(t, config(128))
	b.now = b.m.sentAt.Add(5 * time.Second)
	actions := b.m.Advance(b.now)
	if got := actions[0].Transition; got.Silent != 5*time.Second {
		t.Errorf("transition = %+v, want 5 s of silence", got)
	}
	b = newBench(t, config(128))
	resume := Resume{State: Master, Silent: 6 * time.Second}
	actions = b.m.Step(b.now, Event{Kind: EventResume, Resume: &resume})
	if got := actions[0].Transition; got.Silent != 6*time.Second {
		t.Errorf("resumed: transition = %+v, want 6 s of silence", got)
	}
}

func TestStalledMasterKnowsNoMaster(t *testing.T) {
	b := masterBench(t, config(128))
	b.stall(5 * time.Second)
	if master, _ := b.m.Master(); master.IsValid() {
		t.Errorf("master = %v, want none", master)
	}
}

func TestStalledMasterListensWhateverHappensFirst(t *testing.T) {
	cfg := config(200)
	events := map[string]Event{
		"configuration": {Kind: EventConfigure, Config: &cfg},
		"source":        {Kind: EventSource, From: gamma},
	}
	for name, ev := range events {
		b := masterBench(t, config(128))
		b.now = b.now.Add(5 * time.Second)
		t.Log(name)
		b.want(b.step(ev), "master to backup: own silence outlasted the peer's patience")
	}
}

func TestLeavingTwice(t *testing.T) {
	b := masterBench(t, config(128))
	b.stop(ReasonRemoved)
	b.hear(alpha, 100)
	b.want(b.sleep(time.Second), "leaving to init: successor heard")
	if master, _ := b.m.Master(); master != alpha {
		t.Errorf("master = %v, want the successor %v", master, alpha)
	}
	b.startUp(ReasonStart)
	if master, _ := b.m.Master(); master.IsValid() {
		t.Errorf("master = %v after a new start, want none", master)
	}
	b.sleep(3500 * time.Millisecond)
	b.stop(ReasonRemoved)
	b.wantNoAction(b.sleep(4*time.Second - 1))
	b.want(b.sleep(1), "leaving to init: no successor heard")
}

func TestLateSuccessorDoesNotProlongTheBound(t *testing.T) {
	b := masterBench(t, config(128))
	b.stop(ReasonShutdown)
	b.sleep(3950 * time.Millisecond)
	b.hear(alpha, 100)
	b.wantDeadline(50 * time.Millisecond)
}

func TestFormerMasterWaitsForTheIntervalOfItsSuccessor(t *testing.T) {
	b := masterBench(t, config(128))
	b.step(Event{Kind: EventHandover})
	b.hearWithInterval(alpha, 100, 10*time.Second)
	b.want(b.sleep(100*time.Millisecond), "leaving to backup: successor heard")
	b.wantDeadline(35 * time.Second)
}

func TestTakeoverForgetsTheHandoverAndItsSuccessor(t *testing.T) {
	b := masterBench(t, config(128))
	b.step(Event{Kind: EventHandover})
	b.hearWithInterval(alpha, 100, 2*time.Second)
	b.sleep(10 * time.Second)
	b.wantState(Master)
	if _, interval := b.m.Master(); interval != time.Second || b.m.Ceded() {
		t.Errorf("interval %v, ceded %v, want its own interval and no handover", interval, b.m.Ceded())
	}
}

func TestPreemptDelayAppliesAgainOnceAStalledMasterFollowsABetterOne(t *testing.T) {
	cfg := config(128)
	cfg.PreemptDelay = time.Minute
	b := masterBench(t, cfg)
	b.stall(5 * time.Second)
	b.hear(alpha, 200)
	b.hearTwice(alpha, 100)
	b.wantDeadline(3500 * time.Millisecond)
}

func TestFaultForgetsTheMaster(t *testing.T) {
	b := startedBench(t, config(128))
	b.hearWithInterval(alpha, 200, 2*time.Second)
	actions := b.m.Step(b.now, Event{Kind: EventFault, Reason: ReasonLinkDown})
	got := actions[0].Transition
	if got.Master.IsValid() || got.MasterInterval != time.Second {
		t.Errorf("transition = %+v, want no master and its own interval", got)
	}
}

func TestMastersIntervalFollowsItsConfiguration(t *testing.T) {
	b := masterBench(t, config(128))
	cfg := config(128)
	cfg.Interval = 100 * time.Millisecond
	b.configure(&cfg)
	if _, got := b.m.Master(); got != 100*time.Millisecond {
		t.Errorf("interval of the master = %v, want 100ms", got)
	}
}

// Callers build the Resume of the next process from transitions, so these must be complete.
func TestTransitionHasWhatAResumeNeeds(t *testing.T) {
	b := masterBench(t, config(128))
	handedOver := b.m.Step(b.now, Event{Kind: EventHandover})
	if got := handedOver[1].Transition; got.To != Leaving || !got.Ceded {
		t.Errorf("handover: transition = %+v, want Ceded", got)
	}
	b = newBench(t, config(128))
	resume := Resume{State: Master, Silent: time.Millisecond, Displaced: alpha}
	resumed := b.m.Step(b.now, Event{Kind: EventResume, Resume: &resume})
	if got := resumed[1].Transition; got.To != Master || got.Displaced != alpha {
		t.Errorf("resumed master: transition = %+v, want the displaced master %v", got, alpha)
	}
}
