package peertable

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

const (
	// minSteady is the minimum time that a verdict must last before it is reported: roles change in steps, and an
	// election takes several intervals.
	minSteady = 2 * peermsg.Every
	// relearning is how long a new director process may need to find a fault that the last one knew, such as a closed
	// port. In that time, a better verdict is no recovery.
	relearning = 10 * time.Second
	// idleInterval is how often the verdict is computed while nothing changes.
	idleInterval = 5 * time.Second
)

// VerdictWatch finds each lasting change of the verdict on the pair.
type VerdictWatch struct {
	reported pairverdict.Period // the last verdict that has lasted
	latest   pairverdict.Period // the last verdict, which may not have lasted long enough yet
	resumed  bool               // the field reported comes from the previous process, and Record has not repeated it yet
	replaced time.Time          // when a director process of any node was last replaced
	checked  time.Time          // when the verdict was last computed

	generation uint64    // of the latest desired state
	watchUntil time.Time // until then, the verdict is computed every second: the new state might change it
}

// Resume continues with the verdict that the previous director process has reported.
func (w *VerdictWatch) Resume(reported pairverdict.Period, now time.Time) {
	w.reported = reported
	w.resumed = true
	w.replaced = now
}

// Reported returns the last verdict that has lasted.
func (w *VerdictWatch) Reported() pairverdict.Period { return w.reported }

// Periods returns the last verdict that has lasted, and then the latest one.
func (w *VerdictWatch) Periods() []pairverdict.Period {
	return []pairverdict.Period{w.reported, w.latest}
}

// Due reports whether Record needs a new verdict. It is called every second, with the generation of the desired
// state and the result of Table.Published. While nothing changes, the verdict is computed less often, as there may be a
// thousand virtual routers.
func (w *VerdictWatch) Due(v nodeview.View, generation uint64, published time.Time) bool {
	if generation != w.generation {
		w.generation = generation
		settlingTime := steadyAfter(v.Config) + peermsg.Silence
		w.watchUntil = v.Now.Add(settlingTime)
	}
	changedOrSilent := func(p peermsg.Peer) bool {
		changed := !p.At.Before(w.checked)
		return changed || p.Silent(v.Now)
	}
	news := published.After(w.checked) || slices.ContainsFunc(v.Heard, changedOrSilent)
	mayChange := w.latest.State != w.reported.State || !v.Now.After(w.watchUntil)
	outdated := v.Now.Sub(w.checked) >= idleInterval
	return news || mayChange || outdated
}

// Record records the present verdict. It returns a change if a new verdict has lasted long enough. The first lasting
// verdict of each process counts as new, because the previous process may have died before its hooks had run.
func (w *VerdictWatch) Record(v nodeview.View, present pairverdict.Verdict) (pairverdict.Change, bool) {
	w.checked = v.Now
	if present.State != w.latest.State {
		w.latest = pairverdict.Period{State: present.State, Since: v.Now}
	}
	if anyReplaced(v.Heard, v.Now) {
		w.replaced = v.Now
	}
	differs := present.State != w.reported.State
	isNews := differs || w.resumed
	steady := v.Now.Sub(w.latest.Since) >= steadyAfter(v.Config)
	mayBeForgotten := api.Worse(w.reported.State, present.State) && v.Now.Sub(w.replaced) < relearning
	// A node that has just been cut off still believes the last message of a backup, which may serve by now.
	outdated := func(p peermsg.Peer) bool { return p.Last.Before(w.latest.Since) && !p.Silent(v.Now) }
	unconfirmed := present.State == api.PairNotServed && slices.ContainsFunc(v.Heard, outdated)
	if !isNews || !steady || mayBeForgotten || unconfirmed {
		return pairverdict.Change{}, false
	}

	change := pairverdict.Change{Verdict: present}
	if differs {
		change.Previous = w.reported
		w.reported = w.latest
	}
	change.Since = w.reported.Since
	w.resumed = false
	return change, true
}

// anyReplaced reports whether a second director process of a node has just appeared. The list is sorted by node.
func anyReplaced(heard []peermsg.Peer, now time.Time) bool {
	for i := 1; i < len(heard); i++ {
		appeared := desired.Later(heard[i-1].Since, heard[i].Since)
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
