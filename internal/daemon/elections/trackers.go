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

// Watch reads the verdicts. It must be called after each change of a status, and once a second. It reports whether
// NoResult has changed.
func (t *Trackers) Watch(v nodeview.View, verdicts map[string]healthcheck.Verdict) (changed bool) {
	var next Trackers
	holds := func(router string) bool { return v.Roles[router].Holds() }
	for target, check := range v.Checks {
		master := slices.ContainsFunc(check.Routers, holds)
		memory := t.memory[target].Next(check.Tracker, verdicts[target], master, v.Now)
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
	changed = !maps.Equal(t.NoResult, next.NoResult)
	*t = next
	return changed
}

// put adds an entry to a map that may be nil.
func put[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = make(map[string]V)
	}
	(*m)[key] = value
}
