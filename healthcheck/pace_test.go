package healthcheck

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestPhaseSpreadsSimilarIDsEvenly(t *testing.T) {
	const ids, slots = 10000, 100
	var counts [slots]int
	for i := range ids {
		id := fmt.Sprintf("tcp 10.0.0.%d:80", i)
		offset := phase(id, slots*time.Millisecond)
		counts[offset.Milliseconds()]++
	}
	// Each slot should have 100 checks, with a standard deviation of 10.
	for slot, n := range counts {
		if n < 50 || n > 150 {
			t.Errorf("slot %d of %d has %d of %d ids", slot, slots, n, ids)
		}
	}
}

func TestFirstCheckComesSoon(t *testing.T) {
	now := time.Unix(1000, 0)
	tests := []struct {
		every time.Duration
		count int
		bound time.Duration
	}{
		{10 * time.Millisecond, 1, 10 * time.Millisecond},
		{100 * time.Millisecond, 1, 100 * time.Millisecond},
		{time.Minute, 1, 250 * time.Millisecond},
		{time.Minute, 2500, 250 * time.Millisecond},
		{time.Minute, 100_000, 10 * time.Second},
		{5 * time.Second, 100_000, 5 * time.Second},
	}
	for _, c := range tests {
		every, bound := c.every, c.bound
		var latest time.Duration
		for i := range 1000 {
			first := firstCheck(now, Target{ID: fmt.Sprint(i), Every: every}, c.count)
			latest = max(latest, first.Sub(now))
		}
		if latest >= bound || latest < bound*9/10 {
			t.Errorf("every %s: the latest of 1000 first checks comes after %s, want just under %s", every, latest, bound)
		}
	}
}

func TestNextCheckIsTheNextSlotPlusJitter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := time.Unix(1000, 0)
		id := rapid.String().Draw(t, "id")
		every := rapid.Int64Range(int64(MinEvery), int64(time.Hour)).Draw(t, "every")
		elapsed := rapid.Int64Range(0, int64(100*time.Hour)).Draw(t, "elapsed")
		seed := rapid.Uint64().Draw(t, "seed")
		target := Target{ID: id, Every: time.Duration(every)}
		now := base.Add(time.Duration(elapsed))
		random := rand.New(rand.NewPCG(1, seed))

		next := nextCheck(base, now, target.ID, target.Every, random)

		jitter := target.Every / 20
		wait := next.Sub(now)
		if wait <= 0 || wait > target.Every+jitter {
			t.Fatalf("waits %s at an interval of %s", wait, target.Every)
		}
		firstSlot := base.Add(phase(target.ID, target.Every))
		off := next.Sub(firstSlot) % target.Every
		if off < 0 || off > jitter {
			t.Fatalf("is %s off its slot, want 0..%s", off, jitter)
		}
		tick := min(target.Every/40, 25*time.Millisecond)
		if sinceTick := next.Sub(base) % tick; sinceTick != 0 {
			t.Fatalf("is %s after a tick of %s", sinceTick, tick)
		}
	})
}

func TestIntervalsFollowTheStatus(t *testing.T) {
	paced := func(t *Target) {
		t.Every = 10 * time.Second
		t.EveryDoubt = time.Second
		t.EveryDown = 20 * time.Second
		t.EverySteady = 40 * time.Second
		t.Fall, t.Rise = 3, 2
	}
	sim := newSimulation(t, 10)
	sim.assign(target("a", paced))
	var last time.Time
	check := func(r Result) (sinceLast time.Duration) {
		sim.check("a", r)
		before := last
		last = sim.now
		return sim.now.Sub(before)
	}
	expect := func(what string, r Result, low, high time.Duration) {
		t.Helper()
		got := check(r)
		if got < low || got > high {
			t.Errorf("%s: checked after %s, want %s to %s", what, got, low, high)
		}
	}
	const every, slack = 10 * time.Second, 500 * time.Millisecond // the jitter is at most 5 percent
	check(pass)
	check(pass)
	expect("up", refuse, every-slack, every+slack)
	expect("after a failure", refuse, time.Second, time.Second)
	expect("after the second", refuse, time.Second, time.Second) // down now
	check(refuse)
	expect("down", refuse, 2*every-2*slack, 2*every+2*slack)
	expect("down", pass, 2*every-2*slack, 2*every+2*slack)
	expect("after a success", pass, time.Second, time.Second) // up now
	steadyAt := sim.now.Add(steadyAfter)
	for sim.now.Before(steadyAt) {
		check(pass)
	}
	check(pass)
	expect("steady", pass, 4*every-4*slack, 4*every+4*slack)
	expect("steady", refuse, 4*every-4*slack, 4*every+4*slack)
	expect("after a failure", pass, time.Second, time.Second)
	check(pass)
	expect("steady no more", pass, every-slack, every+slack)
}

// A silent server is down after fall-1 doubtful intervals and one timeout, counted from the start of the
// first failed check.
func TestTimeToVerdictIsBounded(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		timeoutMillis := rapid.Int64Range(10, 1000).Draw(rt, "timeout")
		moreMillis := rapid.Int64Range(0, 1000).Draw(rt, "more")
		timeout := time.Duration(timeoutMillis) * time.Millisecond
		doubt := timeout + time.Duration(moreMillis)*time.Millisecond
		fall := rapid.IntRange(1, 6).Draw(rt, "fall")
		sim := newSimulation(t, 10)
		sim.assign(target("a", func(t *Target) {
			t.Every = 10 * time.Second
			t.EveryDoubt = doubt
			t.Timeout = timeout
			t.Fall = fall
		}))
		sim.check("a", pass)
		var begun time.Time
		for range 2 * fall {
			for _, e := range sim.step() {
				if begun.IsZero() {
					begun = sim.now
				}
				sim.now = sim.now.Add(timeout)
				sim.finish(sim.now, e, e.run, Result{Outcome: Fail, Reason: ReasonTimeout}, timeout)
			}
			if sim.verdicts()[0].Status == Down {
				break
			}
		}
		bound := time.Duration(fall-1)*doubt + timeout
		took := sim.now.Sub(begun)
		status := sim.verdicts()[0].Status
		if status != Down || took > bound {
			rt.Fatalf("%s after %s, want down within %s", status, took, bound)
		}
	})
}

func TestAStuckCheckInDoubtDoesNotSpin(t *testing.T) {
	sim := newSimulation(t, 10)
	sim.assign(target("a", func(t *Target) { t.EveryDoubt = time.Second }))
	sim.step() // starts a check that never returns
	for range 3 {
		before := sim.now
		if start := sim.step(); len(start) != 0 {
			t.Fatal("a second check begins while the first one runs")
		}
		if sim.now.Sub(before) < time.Second {
			t.Fatalf("judged again after %s, want 1s at least", sim.now.Sub(before))
		}
	}
}
