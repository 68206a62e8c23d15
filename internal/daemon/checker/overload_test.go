package checker

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/linux/conntrack"
)

func TestFullConntrackTableExcusesOnlyLostPacketsOfRealServers(t *testing.T) {
	table := conntrack.Table{Limit: 100}
	o := &overload{read: func() conntrack.Table { return table }}
	o.trackers.Store(&map[string]bool{"tracker": true})
	start := time.Now()
	steps := []struct {
		after   time.Duration
		count   int
		target  string
		reason  healthcheck.Reason
		excused bool
	}{
		{0, 50, "server", healthcheck.ReasonTimeout, false},
		{time.Second, 100, "server", healthcheck.ReasonTimeout, true},
		{time.Second, 100, "server", healthcheck.ReasonProhibited, true},
		{time.Second, 100, "server", healthcheck.ReasonRefused, false},
		{time.Second, 100, "tracker", healthcheck.ReasonTimeout, false},
		{time.Second + fullFor, 0, "server", healthcheck.ReasonTimeout, true},
		{2*time.Second + fullFor, 0, "server", healthcheck.ReasonTimeout, false},
	}
	for _, step := range steps {
		table.Count = step.count
		failure := healthcheck.Result{Outcome: healthcheck.Fail, Reason: step.reason}
		got := o.review(start.Add(step.after), healthcheck.Target{ID: step.target}, failure)
		named := got.Outcome == healthcheck.Inconclusive && strings.Contains(got.Detail, "conntrack table")
		if step.excused && !named {
			t.Errorf("%+v: got %+v, want an inconclusive result that names the table", step, got)
		}
		if !step.excused && got != failure {
			t.Errorf("%+v: got %+v, want the failure", step, got)
		}
	}
}
