package report

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
)

func TestHeadlineNamesTheTimersIfTheBudgetIsFarAboveThem(t *testing.T) {
	for budget, want := range map[api.Milliseconds]string{
		700:  "(limit: 700 ms)",
		1361: "(limit: 1361 ms, of which the timers account for 361 ms)",
	} {
		r := sample()
		r.Budget.MaxOutage = budget
		if got := r.Headline()[0].Note; got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
