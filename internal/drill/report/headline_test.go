package report

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
)

func TestHeadlineNamesTheTimersIfTheBudgetIsFarAboveThem(t *testing.T) {
	for budget, want := range map[api.Milliseconds]string{
		700:  "of 700 ms allowed",
		1361: "of 1361 ms allowed, 361 ms of them for the timers",
	} {
		r := sample()
		r.Budget.MaxOutage = budget
		if got := r.Headline()[0].Note; got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
