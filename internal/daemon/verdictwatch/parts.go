package verdictwatch

import (
	"cmp"
	"maps"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
)

// Troubles holds the state of each virtual router, service and node that isn't OK, by pairverdict.Part.Name.
type Troubles map[string]api.PairState

func (t Troubles) stateOf(name string) api.PairState { return cmp.Or(t[name], api.PairOK) }

// with returns a copy of t that's updated with the states of the given parts. It keeps the entries for all other parts,
// because a part that's unknown or was removed hasn't recovered.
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

// partWatch tracks which parts of the verdict (virtual routers, services and nodes) have changed state since they were
// last reported.
type partWatch struct {
	reported     Troubles                      // the last reported states; nil while they're unknown
	pending      map[string]pairverdict.Period // the changes that haven't been reported yet, by part name
	maintenances pairverdict.Maintenances      // finds faults that remain after a maintenance has ended
}

// record compares the parts' current states with the reported ones, and updates w.pending with the differences and when
// they began. A fault that outlasts a maintenance is pending too, although the part's state is the same.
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

// changedAfter reports whether any part has an unreported change that began after t.
func (w *partWatch) changedAfter(t time.Time) bool {
	for _, p := range w.pending {
		if p.Since.After(t) {
			return true
		}
	}
	return false
}

// report marks the current states of the given parts as reported, so that they're no longer pending.
func (w *partWatch) report(parts []pairverdict.Part) {
	w.reported = w.reported.with(parts)
	for _, p := range parts {
		delete(w.pending, p.Name)
		w.maintenances.Forget(p.Name)
	}
}
