package reload

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/timex"
)

func TestChangeIsDueAfterItsTime(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	confirm := api.ReconfigureRequest{Confirm: api.MillisecondsOf(time.Minute)}
	var r Rollback
	r.changed(now, confirm, nil)
	if timex.Reached(r.Until, now.Add(time.Hour)) {
		t.Errorf("a reload that changed nothing is undone: %+v", r)
	}
	r.changed(now, confirm, &config.Config{})
	until := now.Add(time.Minute)
	justBefore := until.Add(-time.Nanosecond)
	if timex.Reached(r.Until, justBefore) || !timex.Reached(r.Until, until) {
		t.Errorf("%+v, want it undone after a minute", r)
	}
}
