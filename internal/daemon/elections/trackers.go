package elections

import (
	"maps"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
)

// Trackers lists the trackers that need special treatment after a load spike, or because their checks get no result.
// The maps are keyed by target (config.Tracker.Target) and omit all other trackers. WatchTrackers replaces the maps
// instead of modifying them.
type Trackers struct {
	// Timeouts holds the raised timeouts that replace the configured ones after a load spike.
	Timeouts map[string]time.Duration
	// Slow is true for trackers that are only up thanks to their raised timeout.
	Slow map[string]bool
	// NoResult is true for trackers whose checks have been inconclusive for a long time.
	NoResult map[string]bool
	// memory is the policy's state for each tracker, from which the other maps are derived.
	memory map[string]policy.Tracker
}

// WatchTrackers updates e.Trackers from the latest check results, which are keyed by target. Call it whenever a check's
// status changes, and once a second. It reports whether Trackers.NoResult or Trackers.Slow has changed.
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

// put sets a map entry, creating the map first if it's nil.
func put[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = make(map[string]V)
	}
	(*m)[key] = value
}
