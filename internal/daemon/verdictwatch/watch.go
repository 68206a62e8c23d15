// Package verdictwatch decides when a change in the pair's verdict (the first line of haldir status) is reported to the
// log, the journal and the hooks. Package pairverdict computes the verdict itself.
//
// Every handover, start and reload passes through bad states for a moment, and an alarm for each of those would teach
// people to ignore alarms. So a new state is only reported once it has lasted for a while, which the code calls the
// steady time (see steadyAfter). Two more rules catch what that would miss:
//
//   - The pair's state is only the worst state of its parts, where a part is one virtual router, service or node. Each
//     part is watched separately, so that one broken service can't hide a later outage. A change in some parts that
//     leaves the pair's state as it was is called news.
//   - A part that keeps failing, each time too briefly to be reported, is in a crash loop. That's treated as one long
//     failure.
//
// The Watch is a state machine: it has no goroutine, clock or file. The director calls Due once a second, and if that
// returns true, it computes the verdict and passes it to Record. docs/decisions/verdict.md explains the rules.
package verdictwatch

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/timex"
)

const (
	// minSteady is the shortest time that a verdict must last before it's reported. It matters with short advert
	// intervals, where the nodes' messages about a handover take longer than the election itself.
	minSteady = 2 * peermsg.Every
	// relearning is how long a new director process may need to rediscover a fault that its predecessor knew about,
	// such as a closed port. During that time, we don't report a better verdict as a recovery.
	relearning = 10 * time.Second
	// idleInterval is how often the verdict is computed while nothing changes.
	idleInterval = 5 * time.Second
	// maxWaits limits how long we hold back a report while more virtual routers, services or nodes are still changing
	// state, as a multiple of steadyAfter. Waiting lets one report cover them all, since the trackers of different
	// virtual routers don't notice the same failure at the same moment.
	maxWaits = 3
	// soonAfterReload is how long after a reload a new outage may still be its effect.
	soonAfterReload = 2 * time.Minute
)

// Watch picks out the changes in the pair's verdict that last long enough to be reported. The zero value is ready to
// use.
type Watch struct {
	reported   pairverdict.Period // the last verdict that lasted long enough to be reported
	latest     pairverdict.Period // the current verdict, which may not have lasted long enough yet
	resumed    bool               // reported comes from the previous process, and Record hasn't repeated it yet
	replaced   time.Time          // when any node's director process was last replaced
	checked    time.Time          // when the verdict was last computed
	parts      partWatch
	crashLoops crashLoops

	generation uint64    // the generation of the desired state in the last call of Due
	watchUntil time.Time // the desired state has changed, so compute the verdict every second until then
}

// Resume restores what the previous director process had reported: the pair's verdict, and the states of the virtual
// routers, services and nodes that weren't OK.
func (w *Watch) Resume(reported pairverdict.Period, troubles Troubles, now time.Time) {
	w.reported = reported
	w.parts.reported = troubles
	w.resumed = true
	w.replaced = now
}

// Reported returns the last verdict that lasted long enough to be reported, and when it began.
func (w *Watch) Reported() pairverdict.Period { return w.reported }

// Troubles returns the virtual routers, services and nodes that were last reported as not OK. The Watch never modifies
// the returned map.
func (w *Watch) Troubles() Troubles { return w.parts.reported }

// Periods returns two verdicts with their start times: the last one that was reported, followed by the current one.
func (w *Watch) Periods() []pairverdict.Period {
	return []pairverdict.Period{w.reported, w.latest}
}

// Follows reports whether the current outage began soon after a reload, or would if one began now. It's false if
// reloaded is zero.
func (w *Watch) Follows(reloaded, now time.Time) bool {
	began := now
	if w.latest.State == api.PairNotServed {
		began = w.latest.Since
	}
	return !reloaded.IsZero() && began.Sub(reloaded) <= soonAfterReload
}

// Due reports whether the caller should compute the verdict and pass it to Record. Call it every second, with the
// generation of the desired state and the result of peertable.Table.Published. There may be a thousand virtual routers,
// so while nothing changes it only returns true every idleInterval.
func (w *Watch) Due(v nodeview.View, generation uint64, published time.Time) bool {
	if generation != w.generation {
		w.generation = generation
		settlingTime := steadyAfter(v.Config) + peermsg.Silence
		w.watchUntil = v.Now.Add(settlingTime)
	}
	changedOrSilent := func(p peermsg.Peer) bool {
		changed := !p.At.Before(w.checked)
		return changed || p.Silent(v.Now)
	}
	news := published.After(w.checked) || slices.ContainsFunc(v.AllPeers, changedOrSilent)
	pending := w.latest.State != w.reported.State || len(w.parts.pending) > 0
	mayChange := pending || !v.Now.After(w.watchUntil)
	outdated := v.Now.Sub(w.checked) >= idleInterval
	return news || mayChange || outdated
}

// Record takes the current verdict and its parts (the verdicts on each virtual router, service and node), and may
// modify parts. If a new state of the pair or of a part has lasted long enough, it returns the change to report and
// true. A process always reports its first lasting verdict, even if that hasn't changed, because the previous process
// may have died before its hooks ran.
func (w *Watch) Record(
	v nodeview.View, present pairverdict.Verdict, parts []pairverdict.Part,
) (pairverdict.Change, bool) {
	steady := steadyAfter(v.Config)
	if w.crashLoops == nil {
		w.crashLoops = make(crashLoops)
	}
	w.crashLoops.hold(&present, parts, w.parts.reported, v.Now, steady)
	w.parts.record(parts, v.Now)
	spreads := w.parts.changedAfter(w.checked)
	w.checked = v.Now
	if present.State != w.latest.State {
		w.latest = pairverdict.Period{State: present.State, Since: v.Now}
	}
	if anyReplaced(v.AllPeers, v.Now) {
		w.replaced = v.Now
	}

	change := pairverdict.Change{Verdict: present, Since: w.reported.Since}
	differs := present.State != w.reported.State
	if !differs && !w.resumed {
		change.News = w.news(v, parts, steady)
		return change, change.News != nil
	}
	// If more parts have changed since the last call, wait a little so that one report covers all of them.
	waits := spreads && v.Now.Sub(w.latest.Since) < maxWaits*steady
	if waits || !w.hasLasted(v, w.latest, w.reported.State, steady) {
		return pairverdict.Change{}, false
	}

	if differs {
		change.Previous = w.reported
		change.Since = w.latest.Since
		w.reported = w.latest
		w.parts.reported = nil
	}
	if w.parts.reported == nil { // also true after an upgrade from a release that didn't save the parts
		w.parts.report(parts)
	}
	w.resumed = false
	return change, true
}

// news describes the virtual routers, services and nodes whose new state has lasted for steady, and marks them as
// reported. It's for changes that leave the pair's overall state as it was. It returns nil if there's nothing to
// report, or while it waits for other changes to last long enough too.
func (w *Watch) news(v nodeview.View, parts []pairverdict.Part, steady time.Duration) *pairverdict.News {
	if len(w.parts.pending) == 0 {
		return nil
	}
	var changed, unchanged []pairverdict.Part
	since := v.Now
	for _, p := range parts {
		period, pending := w.parts.pending[p.Name]
		switch {
		case p.Implied: // a virtual router's state already covers this node
		case !pending:
			unchanged = append(unchanged, p)
		case w.hasLasted(v, period, w.parts.reported.stateOf(p.Name), steady):
			changed = append(changed, p)
			if period.Since.Before(since) {
				since = period.Since
			}
		}
	}
	waits := len(changed) < len(w.parts.pending) && v.Now.Sub(since) < maxWaits*steady
	if waits {
		return nil
	}
	w.parts.report(changed)
	return pairverdict.NewsOf(changed, unchanged, w.reported.State, since)
}

// hasLasted reports whether the state next can be reported in place of the state reported. It must have lasted for
// steady. In addition, an improvement has to wait while a new director process may still be rediscovering faults, and
// an outage has to wait until every other node has sent a fresh message or gone silent.
func (w *Watch) hasLasted(
	v nodeview.View, next pairverdict.Period, reported api.PairState, steady time.Duration,
) bool {
	mayBeForgotten := reported.Worse(next.State) && v.Now.Sub(w.replaced) < relearning
	// A node that has just been cut off still believes the other node's last message, which says that it's backup,
	// although that node may have taken over since.
	outdated := func(p peermsg.Peer) bool { return p.Last.Before(next.Since) && !p.Silent(v.Now) }
	unconfirmed := next.State == api.PairNotServed && slices.ContainsFunc(v.AllPeers, outdated)
	return v.Now.Sub(next.Since) >= steady && !mayBeForgotten && !unconfirmed
}

// anyReplaced reports whether some node's director process has just been replaced, which shows up as two entries for
// the same node in heard. The list must be sorted by node.
func anyReplaced(heard []peermsg.Peer, now time.Time) bool {
	for i := 1; i < len(heard); i++ {
		appeared := timex.Later(heard[i-1].Since, heard[i].Since)
		if heard[i-1].Node == heard[i].Node && now.Sub(appeared) <= peermsg.Silence {
			return true
		}
	}
	return false
}

// steadyAfter returns how long a verdict must last before it's reported, which depends on the longest advert interval.
func steadyAfter(c *config.Config) time.Duration {
	steady := minSteady
	for i := range c.VRRP {
		steady = max(steady, eligibility.SteadyIntervals*c.VRRP[i].Interval)
	}
	return steady
}
