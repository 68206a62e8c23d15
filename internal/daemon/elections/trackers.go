package elections

import (
	"maps"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
)

// Trackers holds what the policy makes of the checks of trackers. Its maps are keyed by target, have entries only for
// the exceptions, and are replaced, never changed.
type Trackers struct {
	Timeouts map[string]time.Duration // of the trackers that are patient
	Slow     map[string]bool          // only their patience keeps these up
	NoResult map[string]bool
	memory   map[string]policy.Tracker
}

// WatchTrackers reads the verdicts. It must be called after each change of a status, and once a second. It reports
// whether Trackers.NoResult or Slow has changed.
func (e *Set) WatchTrackers(v nodeview.View, verdicts map[string]healthcheck.Verdict) (changed bool) {
	var next Trackers
	holds := func(router string) bool { return v.Roles[router].Holds() }
	for target, check := range v.Checks {
		memory := e.Trackers.memory[target].Next(check.Tracker, policy.Observation{
			Now:             v.Now,
			Verdict:         verdicts[target],
			Master:          slices.ContainsFunc(check.Routers, holds),
			FailedElsewhere: e.masters.failedElsewhere(v, target),
		})
		if memory == (policy.Tracker{}) {
			continue
		}
		put(&next.memory, target, memory)
		if timeout := memory.Timeout(check.Tracker); timeout != check.Check.Timeout {
			put(&next.Timeouts, target, timeout)
			put(&next.Slow, target, memory.Slow(v.Now))
		}
		if memory.NoResult(check.Tracker, v.Now) {
			put(&next.NoResult, target, true)
		}
	}
	changed = !maps.Equal(e.Trackers.NoResult, next.NoResult) || !maps.Equal(e.Trackers.Slow, next.Slow)
	e.Trackers = next
	return changed
}

// put adds an entry to a map that may be nil.
func put[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = make(map[string]V)
	}
	(*m)[key] = value
}
