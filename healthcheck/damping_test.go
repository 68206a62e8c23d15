package healthcheck

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestATargetThatKeepsFallingNeedsMoreSuccesses(t *testing.T) {
	now := time.Unix(1000, 0)
	var f Flaps
	for _, want := range []int{3, 3, 3, 6, 12, 24, 24} { // the successes that each fall requires
		if got := f.Rise(now, 3); got != want {
			t.Errorf("with a memory of %.2f: %d successes, want %d", f.at(now), got, want)
		}
		now = now.Add(time.Second)
		f = f.Fell(now)
	}
	tests := []struct {
		after time.Duration
		want  int
	}{
		{time.Minute, 24},
		{5 * time.Minute, 6},
		{10 * time.Minute, 3},
		{24 * time.Hour, 3},
	}
	for _, test := range tests {
		if got := f.Rise(now.Add(test.after), 3); got != test.want {
			t.Errorf("%s later: %d successes, want %d", test.after, got, test.want)
		}
	}
}

func TestFlapsAreForgottenAndBounded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		now := time.Unix(1000, 0)
		var f Flaps
		upToAnHour := rapid.Int64Range(0, int64(time.Hour))
		gaps := rapid.SliceOfN(upToAnHour, 0, 50).Draw(t, "gaps")
		for _, gap := range gaps {
			now = now.Add(time.Duration(gap))
			before := f.at(now)
			f = f.Fell(now)
			if f.at(now) != before+1 {
				t.Fatalf("a fall makes %v of %v", f.at(now), before)
			}
		}
		if got := f.Rise(now, 2); got < 2 || got > 16 {
			t.Fatalf("%d successes, want 2 to 16", got)
		}
		if got := f.Rise(now.Add(time.Hour), 2); got != 2 {
			t.Fatalf("%d successes after an hour, want 2", got)
		}
		if got := f.Rise(now.Add(-time.Hour), 2); got > 16 { // the clock was set back
			t.Fatalf("%d successes, want up to 16", got)
		}
	})
}

// fallAndRecover takes the target down, and returns the number of successes until it is up again.
func fallAndRecover(sim *simulation) (successes int) {
	for range 3 {
		sim.check("a", refuse)
	}
	if got := sim.verdicts()[0].Status; got != Down {
		sim.t.Fatalf("status = %s after three failures, want down", got)
	}
	for sim.verdicts()[0].Status == Down {
		sim.check("a", pass)
		successes++
	}
	return successes
}

func TestSchedulerAppliesDamping(t *testing.T) {
	for _, damping := range []bool{true, false} {
		sim := newSimulation(t, 10)
		sim.assign(target("a", func(t *Target) {
			t.Every = time.Second
			t.Damping = damping
		}))
		sim.check("a", pass)
		var got []int
		for range 4 {
			got = append(got, fallAndRecover(sim))
		}
		want := []int{2, 2, 4, 8}
		if !damping {
			want = []int{2, 2, 2, 2}
		}
		if !slices.Equal(got, want) {
			t.Errorf("damping %v: %v successes bring it back, want %v", damping, got, want)
		}
	}
}
