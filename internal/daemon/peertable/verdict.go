package peertable

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

const (
	// minSteady is the minimum time that a verdict must last before it is reported: roles change in steps, and an
	// election takes several intervals.
	minSteady = 2 * peermsg.Every
	// idleInterval is how often the verdict is computed while nothing changes.
	idleInterval = 5 * time.Second
)

// VerdictWatch finds each lasting change of the verdict on the pair.
type VerdictWatch struct {
	reported pairverdict.State // the state in the last event that Record has returned
	latest   pairverdict.State // the state of the last verdict, which may not have lasted long enough yet
	changed  time.Time         // when the field latest last changed
	checked  time.Time         // when the verdict was last computed

	generation uint64    // of the latest desired state
	watchUntil time.Time // until then, the verdict is computed every second: the new state might change it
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
	mayChange := w.latest != w.reported || !v.Now.After(w.watchUntil)
	outdated := v.Now.Sub(w.checked) >= idleInterval
	return news || mayChange || outdated
}

// Record records the present verdict. It returns an event if a new verdict has lasted long enough.
func (w *VerdictWatch) Record(v nodeview.View, present pairverdict.Verdict) (journal.Event, bool) {
	w.checked = v.Now
	if present.State != w.latest {
		w.latest = present.State
		w.changed = v.Now
	}
	lasted := v.Now.Sub(w.changed)
	if present.State == w.reported || lasted < steadyAfter(v.Config) {
		return journal.Event{}, false
	}
	e := journal.Event{
		Kind:   journal.KindPair,
		From:   string(w.reported),
		To:     string(present.State),
		Reason: present.Text,
	}
	w.reported = present.State
	return e, true
}

// steadyAfter returns how long a verdict must last before it is reported.
func steadyAfter(c *config.Config) time.Duration {
	steady := minSteady
	for i := range c.VRRP {
		steady = max(steady, eligibility.SteadyIntervals*c.VRRP[i].Interval)
	}
	return steady
}
