package elections

import (
	"maps"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/hindrance"
)

// failures records which trackers of this node fail on the other nodes. The maps are keyed by target.
type failures struct {
	present map[string]bool
	ended   map[string]time.Time // in a peak, a failure may last for only one message
}

// record replaces the present failures. For each router, the map has the peermsg.Router.Down of each node whose
// trackers fail. A report without names, as from release 0.7.0, counts for each tracker.
func (f *failures) record(v nodeview.View, down map[string][]hindrance.Names) {
	for target := range f.present {
		put(&f.ended, target, v.Now)
	}
	maps.DeleteFunc(f.ended, func(target string, _ time.Time) bool { return v.Checks[target].Routers == nil })

	f.present = nil
	for target, check := range v.Checks {
		mayInclude := func(names hindrance.Names) bool { return names.First() == "" || names.Has(check.Name()) }
		fails := func(router string) bool { return slices.ContainsFunc(down[router], mayInclude) }
		if slices.ContainsFunc(check.Routers, fails) {
			put(&f.present, target, true)
		}
	}
}

// last returns when a tracker was last down on another node. It is zero if none has reported that.
func (f *failures) last(target string, now time.Time) time.Time {
	if f.present[target] {
		return now
	}
	return f.ended[target]
}
