package vrrp

import (
	"net/netip"
	"testing"
	"time"
)

// RFC 9568, 6.4.1: "If a Startup event is received, then: ... Set
// Active_Adver_Interval to Advertisement_Interval; Set the Active_Down_Timer to
// Active_Down_Interval; Transition to the {Backup} state."
func TestStartupEntersBackup(t *testing.T) {
	b := newBench(t, config(200))
	b.wantNoAction(b.sleep(time.Hour))
	b.want(b.startUp(ReasonStart), "init to backup: start")
	b.wantDeadline(masterDown200)
}

// RFC 9568, 6.4.1: "If the Priority = 255, i.e., the router owns the IPvX address
// associated with the Virtual Router: Send an ADVERTISEMENT; ... Set the
// Adver_Timer to Advertisement_Interval; Transition to the {Active} state."
func TestStartupOfTheOwnerEntersMaster(t *testing.T) {
	b := newBench(t, config(255))
	b.want(b.startUp(ReasonStart), "send 255", "init to master: address owner")
	b.wantDeadline(time.Second)
}

// RFC 9568, 6.4.2: "If the Active_Down_Timer fires, then: Send an ADVERTISEMENT;
// ... Set the Adver_Timer to Advertisement_Interval; Transition to the {Active}
// state." The advert comes first.
func TestBackupTakesOverFromASilentMaster(t *testing.T) {
	b := startedBench(t, config(100))
	b.wantNoAction(b.sleep(masterDown100 - 1))
	b.want(b.sleep(1), "send 100", "backup to master: master silent")
	b.wantDeadline(time.Second)
}

// RFC 9568, 6.4.2: "If the Priority in the ADVERTISEMENT is 0, then: Set the
// Active_Down_Timer to Skew_Time."
func TestBackupWaitsSkewTimeAfterPriorityZero(t *testing.T) {
	b := startedBench(t, config(150))
	b.hear(alpha, 200)
	b.sleep(300 * time.Millisecond)
	b.wantNoAction(b.hear(alpha, 0))
	b.wantDeadline(skew150)
	b.want(b.sleep(skew150), "send 150", "backup to master: master resigned")
}

// RFC 9568, 6.1: Skew_Time is calculated from Active_Adver_Interval, which is that of the
// resigning master.
func TestSkewTimeAfterPriorityZeroIsOfTheMastersInterval(t *testing.T) {
	b := startedBench(t, config(128))
	b.hearWithInterval(alpha, 200, 4*time.Second)
	b.hearWithInterval(alpha, 0, 4*time.Second)
	b.wantDeadline(2 * time.Second)
}

// An advert of a new master ends the wait of Skew_Time.
func TestAdvertAfterPriorityZeroIsFollowed(t *testing.T) {
	b := startedBench(t, config(150))
	b.hear(alpha, 0)
	b.sleep(100 * time.Millisecond)
	b.wantNoAction(b.hear(gamma, 200))
	b.wantDeadline(masterDown150)
	b.want(b.sleep(masterDown150), "send 150", "backup to master: master silent")
}

// RFC 9568, 6.4.2: "If Preempt_Mode is False, or if the Priority in the
// ADVERTISEMENT is greater than or equal to the local Priority, then: ... Reset the
// Active_Down_Timer to Active_Down_Interval."
func TestBackupFollows(t *testing.T) {
	tests := []struct {
		name     string
		preempt  bool
		priority uint8
	}{
		{"a higher priority", true, 101},
		{"an equal priority", true, 100},
		{"a lower priority without preemption", false, 99},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			cfg := config(100)
			cfg.Preempt = test.preempt
			b := startedBench(t, cfg)
			b.sleep(3 * time.Second)
			b.wantNoAction(b.hear(alpha, test.priority))
			b.wantDeadline(masterDown100)
			if master, _ := b.m.Master(); master != alpha {
				t.Errorf("master = %v, want %v", master, alpha)
			}
		})
	}
}

// "greater than or equal": a backup accepts a master of equal priority, even one with a lower
// address than its own.
func TestBackupFollowsEqualPriorityOfAnyAddress(t *testing.T) {
	for _, from := range []netip.Addr{alpha, gamma} {
		b := startedBench(t, config(100))
		b.sleep(time.Second)
		b.hear(from, 100)
		b.wantDeadline(masterDown100)
	}
}

// RFC 9568, 6.4.2: "Set Active_Adver_Interval to Max Advertise Interval contained
// in the ADVERTISEMENT; Recompute the Skew_Time; Recompute the
// Active_Down_Interval"
func TestBackupAdoptsTheMastersInterval(t *testing.T) {
	b := startedBench(t, config(128))
	b.hearWithInterval(alpha, 200, 100*time.Millisecond)
	b.wantDeadline(350 * time.Millisecond)
	b.hearWithInterval(alpha, 200, 4*time.Second)
	b.wantDeadline(14 * time.Second)
	if _, interval := b.m.Master(); interval != 4*time.Second {
		t.Errorf("Active_Adver_Interval = %v, want 4s", interval)
	}
}

// RFC 9568, 6.4.2: "Else (Preempt_Mode is True and lower Priority): Discard the
// ADVERTISEMENT." The timer is not reset, so the takeover comes within
// Active_Down_Interval.
func TestBackupPreemptsALowerPriority(t *testing.T) {
	b := startedBench(t, config(200))
	for range 3 {
		b.wantNoAction(b.sleep(time.Second))
		b.wantNoAction(b.hear(alpha, 100))
	}
	if master, _ := b.m.Master(); master != alpha {
		t.Errorf("master = %v, want the known master %v", master, alpha)
	}
	b.wantNoAction(b.sleep(skew200 - 1))
	b.want(b.sleep(1), "send 200", "backup to master: took over from a lower priority")
}

// The interval of an advert that is discarded is not adopted.
func TestDiscardedAdvertChangesNoInterval(t *testing.T) {
	b := startedBench(t, config(200))
	b.hearWithInterval(alpha, 100, 40*time.Second)
	b.wantDeadline(masterDown200)
	if _, interval := b.m.Master(); interval != time.Second {
		t.Errorf("Active_Adver_Interval = %v, want 1s", interval)
	}
}

// Not in the RFC: with a preempt delay, a backup waits for that long before it takes over
// from a master of lower priority, counted from the first advert.
func TestPreemptDelay(t *testing.T) {
	cfg := config(200)
	cfg.PreemptDelay = 10 * time.Second
	b := startedBench(t, cfg)
	for range 10 { // at 0 s..9 s
		b.wantNoAction(b.hear(alpha, 100))
		b.wantDeadline(masterDown200)
		b.wantNoAction(b.sleep(time.Second))
	}
	// From 10 s on adverts are discarded; the last one that counted came at 9 s.
	b.wantNoAction(b.hear(alpha, 100))
	b.wantDeadline(2*time.Second + skew200)
	b.sleep(time.Second)
	b.hear(alpha, 100)
	b.want(b.sleep(time.Second+skew200), "send 200", "backup to master: took over from a lower priority")
}

func TestStalledMasterReturnsWithoutThePreemptDelay(t *testing.T) {
	cfg := config(200)
	cfg.PreemptDelay = time.Minute
	b := masterBench(t, cfg)
	b.now = b.now.Add(5 * time.Second)
	b.hear(alpha, 100)
	b.wantState(Backup)
	for range 3 {
		b.sleep(time.Second)
		b.hear(alpha, 100)
	}
	b.want(b.sleep(skew200), "send 200", "backup to master: took over from a lower priority")
}

// The delay applies only while the master is running, and starts again with the next one.
func TestPreemptDelayDoesNotProlongAnOutage(t *testing.T) {
	cfg := config(200)
	cfg.PreemptDelay = time.Minute
	b := startedBench(t, cfg)
	b.want(b.sleep(masterDown200), "send 200", "backup to master: master silent")

	b = startedBench(t, cfg)
	b.hear(alpha, 100)
	b.sleep(time.Second)
	b.hear(gamma, 201) // a better master ends the delay
	b.sleep(time.Second)
	b.hear(alpha, 100)
	want := b.now.Add(time.Minute)
	if got := b.m.asBackup.delaySince.Add(cfg.PreemptDelay); got != want {
		t.Errorf("preempt delay ends %v after start, want %v", got.Sub(b.start), want.Sub(b.start))
	}
}

// RFC 9568, 6.1: "the router that owns the IPvX address associated with the
// Virtual Router always preempts, independent of the setting of" Preempt_Mode.
func TestOwnerPreemptsWhateverPreemptModeSays(t *testing.T) {
	cfg := config(255)
	cfg.Preempt = false
	cfg.PreemptDelay = time.Hour
	b := masterBench(t, cfg)
	b.hear(gamma, 255) // which has the same priority and a higher address
	b.wantState(Backup)
	b.sleep(time.Second)
	b.hear(alpha, 254)
	b.wantDeadline(masterDown255 - time.Second)
}

// RFC 9568, 6.4.2: "If a Shutdown event is received, then: Cancel the
// Active_Down_Timer; Transition to the {Initialize} state." Silently.
func TestBackupStopsSilently(t *testing.T) {
	b := startedBench(t, config(100))
	b.want(b.stop(ReasonShutdown), "backup to init: shutdown")
	b.wantNoAction(b.hear(alpha, 1))
	b.wantNoAction(b.sleep(time.Hour))
	b.wantState(Init)
}

// If the timer is late by more than the master's interval, a backup cannot know whether the
// master was silent. It listens once more, but only once.
func TestBackupThatOversleptListensOnceMore(t *testing.T) {
	b := startedBench(t, config(200))
	b.hear(alpha, 250)
	b.wantNoAction(b.stall(10 * time.Second))
	b.wantDeadline(time.Second + skew200)
	b.want(b.stall(10*time.Second), "send 200", "backup to master: master silent")

	b = startedBench(t, config(200))
	b.stall(10 * time.Second)
	b.wantNoAction(b.hear(alpha, 250)) // the master is still alive
	b.wantDeadline(masterDown200)
	b.stall(10 * time.Second) // and the timer may be late once more
	b.wantState(Backup)
}

// A timer that is a little late takes over at once.
func TestBackupTakesOverLate(t *testing.T) {
	b := startedBench(t, config(200))
	b.want(b.stall(masterDown200+time.Second), "send 200", "backup to master: master silent")
}
