package verdictwatch

import (
	"cmp"
	"maps"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
)

// Troubles has the states of the parts that are not OK, by name.
type Troubles map[string]api.PairState

func (t Troubles) stateOf(name string) api.PairState { return cmp.Or(t[name], api.PairOK) }

// with returns a copy with the states of some parts. It keeps the others, because a part that is unknown or was removed
// has not recovered.
func (t Troubles) with(parts []pairverdict.Part) Troubles {
	next := make(Troubles)
	maps.Copy(next, t)
	for _, p := range parts {
		if p.State == api.PairOK {
			delete(next, p.Name)
		} else {
			next[p.Name] = p.State
		}
	}
	return next
}

// partWatch finds the parts of a verdict whose states have not been reported.
type partWatch struct {
	reported     Troubles                      // nil while unknown
	pending      map[string]pairverdict.Period // by name
	maintenances pairverdict.Maintenances
}

func (w *partWatch) record(parts []pairverdict.Part, now time.Time) {
	if w.maintenances == nil {
		w.maintenances = make(pairverdict.Maintenances)
	}
	before := w.pending
	w.pending = make(map[string]pairverdict.Period)
	for _, p := range parts {
		unchanged := p.State == w.reported.stateOf(p.Name)
		ended, outlasted := w.maintenances.Record(p.Name, p.Cause.Name, now)
		switch {
		case unchanged && outlasted && !p.Implied:
			w.pending[p.Name] = pairverdict.Period{State: p.State, Since: ended}
		case unchanged: // nothing to report
		case p.Implied:
			if w.reported != nil {
				w.report([]pairverdict.Part{p})
			}
		case p.State == before[p.Name].State:
			w.pending[p.Name] = before[p.Name]
		default:
			w.pending[p.Name] = pairverdict.Period{State: p.State, Since: now}
		}
	}
}

// changedAfter reports whether a pending state began after a time.
func (w *partWatch) changedAfter(t time.Time) bool {
	for _, p := range w.pending {
		if p.Since.After(t) {
			return true
		}
	}
	return false
}

// report records that the states of some parts have been reported.
func (w *partWatch) report(parts []pairverdict.Part) {
	w.reported = w.reported.with(parts)
	for _, p := range parts {
		delete(w.pending, p.Name)
		w.maintenances.Forget(p.Name)
	}
}
