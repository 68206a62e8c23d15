package timex

import (
	"testing"
	"time"
)

var (
	unset   time.Time
	noon    = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	evening = noon.Add(6 * time.Hour)
)

func TestComparisonsIgnoreAnUnsetTime(t *testing.T) {
	for _, c := range []struct{ a, b, earlier, later time.Time }{
		{noon, evening, noon, evening},
		{evening, noon, noon, evening},
		{unset, noon, noon, noon},
		{noon, unset, noon, noon},
		{unset, unset, unset, unset},
	} {
		if got := Earlier(c.a, c.b); !got.Equal(c.earlier) {
			t.Errorf("Earlier(%v, %v) = %v", c.a, c.b, got)
		}
		if got := Later(c.a, c.b); !got.Equal(c.later) {
			t.Errorf("Later(%v, %v) = %v", c.a, c.b, got)
		}
	}
}

func TestDeadlineIsReachedAtItsTime(t *testing.T) {
	for deadline, want := range map[time.Time]bool{unset: false, noon: true, evening: false} {
		if got := Reached(deadline, noon); got != want {
			t.Errorf("Reached(%v) at noon = %v", deadline, got)
		}
	}
}
