package elections

import (
	"maps"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// failures records which trackers of this node fail on the other nodes. The maps are keyed by target.
type failures struct {
	present map[string]bool
	// withClients is when a node last reported the failure as master, or just afterwards. In a peak, that may be a
	// single message. The failure of a backup, such as a restart of its server, means nothing once it is over.
	withClients map[string]time.Time
}

// record replaces the present failures. The map has the reports of the other nodes by router.
func (f *failures) record(v nodeview.View, reports map[string][]peermsg.Router) {
	f.present = nil
	maps.DeleteFunc(f.withClients, func(target string, _ time.Time) bool { return v.Checks[target].Routers == nil })
	for target, check := range v.Checks {
		for _, router := range check.Routers {
			for _, r := range reports[router] {
				if !fails(check.Name(), r) {
					continue
				}
				put(&f.present, target, true)
				if vrrpstate.Holds(r.State) || r.WasMasterMS > 0 {
					put(&f.withClients, target, v.Now)
				}
			}
		}
	}
}

// fails reports whether a tracker is down in a report, or would be without its patience. A failure without names, as
// from release 0.7.0, counts for each tracker.
func fails(tracker string, r peermsg.Router) bool {
	nameless := r.Trackers == peermsg.Failing && r.DownTrackers.First() == ""
	return nameless || r.DownTrackers.Has(tracker) || r.SlowTrackers.Has(tracker)
}

// last returns now while a tracker fails on another node, and otherwise when it last failed on another master.
func (f *failures) last(target string, now time.Time) time.Time {
	if f.present[target] {
		return now
	}
	return f.withClients[target]
}
