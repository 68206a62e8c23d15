package supervisor

import (
	"testing"
	"time"
)

const ms = time.Millisecond

// watched is a process that announced at time 0 that its next heartbeat would follow within a second.
type watched struct {
	hangDetector
	now   time.Duration
	doing activity
}

// checkUntil checks the process at the required times, until end or until the process is found to hang.
func (w *watched) checkUntil(end time.Duration) (hung bool) {
	for w.now < end && !hung {
		next := min(w.nextCheck, end)
		w.now = max(w.now+ms, next)
		late := w.now - time.Second
		hung = w.checkHang(w.now, late, func() activity { return w.doing })
	}
	return hung
}

func alwaysAsleep() activity { return asleep }

func TestIdleProcessWithoutHeartbeatIsHung(t *testing.T) {
	w := &watched{}
	hung := w.checkUntil(time.Minute)
	inTime := w.now <= time.Second+3*recheckInterval
	if !hung || !inTime {
		t.Errorf("replaced after %v, want soon after a second", w.now)
	}
}

func TestSuspendedMachineIsNoHang(t *testing.T) {
	w := &watched{now: 900 * ms}
	for range 100 { // the supervisor was suspended too
		w.now += time.Minute
		late := w.now - time.Second
		if w.checkHang(w.now, late, alwaysAsleep) {
			t.Fatal("a process was replaced by a supervisor that has just woken up")
		}
	}
	const notLate = 0
	hung := w.checkHang(w.now+recheckInterval, notLate, nil)
	if hung || w.nextCheck != 0 {
		t.Error("it is still suspected after it showed itself")
	}
}

// On a starved machine the supervisor is late as well, and a sleeping process may be about to wake up.
func TestDelayOfTheSupervisorDoesNotCountAgainstAProcess(t *testing.T) {
	const delay = 300 * ms
	tests := map[string][]time.Duration{ // after the time when the heartbeat was due
		"at the first look": {delay},
		"later":             {ms, ms + recheckInterval, ms + recheckInterval + delay},
	}
	for name, looks := range tests {
		w := &watched{now: time.Second}
		for _, at := range looks {
			w.now = time.Second + at
			if w.checkHang(w.now, at, alwaysAsleep) {
				t.Fatalf("%s: replaced %v after its heartbeat was due", name, at)
			}
		}
		resumed := w.now
		hung := w.checkUntil(time.Minute)
		grace := w.now - resumed
		inTime := grace >= delay && grace <= delay+3*recheckInterval
		if !hung || !inTime {
			t.Errorf("%s: replaced %v after a delay of %v, want as much time again", name, grace, delay)
		}
	}
}

func TestBusyOrTracedProcessIsNotHung(t *testing.T) {
	tests := map[string]struct {
		doing activity
		until time.Duration // zero for never
	}{
		"no processor, or a slow disk": {busy, time.Second + busyTimeout},
		"a debugger":                   {traced, 0},
	}
	for name, test := range tests {
		w := &watched{doing: test.doing}
		hung := w.checkUntil(time.Hour)
		wantHung := test.until > 0
		if hung != wantHung {
			t.Errorf("%s: replaced: %v, want %v", name, hung, wantHung)
		}
		inTime := w.now >= test.until && w.now <= test.until+time.Second
		if hung && !inTime {
			t.Errorf("%s: replaced after %v, want it after %v", name, w.now, test.until)
		}
	}
}

// If each new process hangs as well, the delays grow.
func TestPausesBetweenHangsGrow(t *testing.T) {
	w := &watched{}
	var last, pause time.Duration
	for n := range 2 * maxSeries {
		start := w.now
		due := start + ms
		hung := false
		for !hung {
			w.now += recheckInterval
			late := w.now - due
			hung = w.checkHang(w.now, late, alwaysAsleep)
		}
		last = pause
		pause = w.now - start
		mustGrow := n > 0 && n < maxSeries
		grewByHalf := pause >= last*3/2
		if mustGrow && !grewByHalf {
			t.Errorf("process %d was replaced after %v, its predecessor after %v", n+1, pause, last)
		}
	}
	if pause < 5*time.Second {
		t.Errorf("in the end one is replaced every %v", pause)
	}
}
