// Package verdictwatch decides when the verdict on the pair is logged and sent to hooks: once it has lasted, or once
// short failures add up to a crash loop. Package pairverdict computes the verdict. docs/decisions/verdict.md has the
// reasons for the rules and their times.
//
// The Watch is a state machine: it has no goroutine, clock or file.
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
	// minSteady is the minimum time that a verdict must last before it is reported: with short advert intervals, the
	// messages about a handover take longer than its election.
	minSteady = 2 * peermsg.Every
	// relearning is how long a new director process may need to find a fault that the last one knew, such as a closed
	// port. In that time, a better verdict is no recovery.
	relearning = 10 * time.Second
	// idleInterval is how often the verdict is computed while nothing changes.
	idleInterval = 5 * time.Second
	// maxWaits limits how long a change waits for further parts to follow, as a multiple of steadyAfter. The trackers
	// of several virtual routers do not find one failure at the same moment.
	maxWaits = 3
)

// Watch finds each lasting change of the verdict on the pair.
type Watch struct {
	reported   pairverdict.Period // the last verdict that has lasted
	latest     pairverdict.Period // the last verdict, which may not have lasted long enough yet
	resumed    bool               // reported is from the previous process, and Record has not repeated it yet
	replaced   time.Time          // when a director process of any node was last replaced
	checked    time.Time          // when the verdict was last computed
	parts      partWatch
	crashLoops crashLoops

	generation uint64    // of the latest desired state
	watchUntil time.Time // until then, the verdict is computed every second: the new state might change it
}

// Resume continues with the verdict that the previous director process has reported.
func (w *Watch) Resume(reported pairverdict.Period, troubles Troubles, now time.Time) {
	w.reported = reported
	w.parts.reported = troubles
	w.resumed = true
	w.replaced = now
}

// Reported returns the last verdict that has lasted.
func (w *Watch) Reported() pairverdict.Period { return w.reported }

// Troubles returns the reported states of the parts. The watch never changes that map.
func (w *Watch) Troubles() Troubles { return w.parts.reported }

// Periods returns the last verdict that has lasted, and then the latest one.
func (w *Watch) Periods() []pairverdict.Period {
	return []pairverdict.Period{w.reported, w.latest}
}

// Due reports whether Record needs a new verdict. It is called every second, with the generation of the desired
// state and the result of peertable.Table.Published. While nothing changes, the verdict is computed less often, as
// there may be a thousand virtual routers.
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

// Record records the present verdict and its parts, which it may modify. It returns a change if a new state of the pair
// or of a part has lasted long enough. The first lasting verdict of each process counts as new, because the previous
// process may have died before its hooks had run.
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
	if w.parts.reported == nil { // also after an upgrade from a release that saved no parts
		w.parts.report(parts)
	}
	w.resumed = false
	return change, true
}

// news returns the lasting changes of parts, and records them as reported. It returns nil if none is due.
func (w *Watch) news(v nodeview.View, parts []pairverdict.Part, steady time.Duration) *pairverdict.News {
	if len(w.parts.pending) == 0 {
		return nil
	}
	var changed, unchanged []pairverdict.Part
	since := v.Now
	for _, p := range parts {
		period, pending := w.parts.pending[p.Name]
		switch {
		case p.Implied: // not worth a word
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

// hasLasted reports whether a state may replace the reported one.
func (w *Watch) hasLasted(
	v nodeview.View, next pairverdict.Period, reported api.PairState, steady time.Duration,
) bool {
	mayBeForgotten := api.Worse(reported, next.State) && v.Now.Sub(w.replaced) < relearning
	// A node that has just been cut off still believes the last message of a backup, which may serve by now.
	outdated := func(p peermsg.Peer) bool { return p.Last.Before(next.Since) && !p.Silent(v.Now) }
	unconfirmed := next.State == api.PairNotServed && slices.ContainsFunc(v.AllPeers, outdated)
	return v.Now.Sub(next.Since) >= steady && !mayBeForgotten && !unconfirmed
}

// anyReplaced reports whether a second director process of a node has just appeared. The list is sorted by node.
func anyReplaced(heard []peermsg.Peer, now time.Time) bool {
	for i := 1; i < len(heard); i++ {
		appeared := timex.Later(heard[i-1].Since, heard[i].Since)
		if heard[i-1].Node == heard[i].Node && now.Sub(appeared) <= peermsg.Silence {
			return true
		}
	}
	return false
}

// steadyAfter returns how long a verdict must last before it is reported.
func steadyAfter(c *config.Config) time.Duration {
	steady := minSteady
	for i := range c.VRRP {
		steady = max(steady, eligibility.SteadyIntervals*c.VRRP[i].Interval)
	}
	return steady
}
