package track

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/hindrance"
)

func TestLackCountsAfterAWhile(t *testing.T) {
	const patience = time.Second
	missing := Lack{What: "eth1 does not exist"}
	start := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	var r LackRecord
	steps := []struct {
		at     time.Duration
		found  Lack
		counts bool
		when   string
	}{
		{0, missing, false, "at once"},
		{999 * time.Millisecond, missing, false, "before the end of the patience"},
		{time.Second, missing, true, "after it"},
		{10 * time.Second, Lack{}, true, "just after its end"},
		{11 * time.Second, Lack{}, false, "a while after its end"},
		{20 * time.Second, missing, false, "when it returns"},
		{20500 * time.Millisecond, Lack{}, false, "if it ends soon"},
		{30 * time.Second, missing, false, "when it returns again"},
		{31 * time.Second, missing, true, "when that lasts"},
		{40 * time.Second, Lack{}, true, "at its second end within a minute"},
		{99 * time.Second, Lack{}, true, "for a minute after that"},
		{100 * time.Second, Lack{}, false, "after that minute"},
		{200 * time.Second, missing, false, "much later"},
		{201 * time.Second, missing, true, "when that lasts, too"},
		{202 * time.Second, Lack{}, true, "at its end"},
		{203 * time.Second, Lack{}, false, "as after the first time"},
	}
	for _, step := range steps {
		r.See(start.Add(step.at), step.found, Patience{Begin: patience, End: patience})
		if r.Counts() != step.counts {
			t.Errorf("%s (%v): counts %v, want %v", step.when, step.at, r.Counts(), step.counts)
		}
	}
}

func TestPriorityWithALack(t *testing.T) {
	for _, base := range []uint8{1, 100, Owner} {
		script := Factor{Name: "script", Weight: -1, Status: Down}
		before := Effective(base, []Factor{script}, EffectivePriority{}, stillWaiting)
		got := before.WithLack("eth1 does not exist")
		want := EffectivePriority{
			Priority:     LastResort,
			Eligible:     true,
			LastResort:   true,
			Faulty:       true,
			DownTrackers: hindrance.NamesOf("script"),
			Why:          "script down: -1, eth1 does not exist",
		}
		want.Ineligible = hindrance.Of(hindrance.LastResort).Described(want.Why)
		if got != want {
			t.Errorf("base %d: %+v, want %+v", base, got, want)
		}
	}
}
