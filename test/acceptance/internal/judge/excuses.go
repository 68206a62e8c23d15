package judge

import (
	"slices"
	"time"
)

// Notice is how long a sending client may take to notice that its connection is gone, or to give up opening one.
const Notice = 4 * time.Second

// excuse is a period in which the service may be down.
type excuse struct {
	Period
	outage     time.Duration // the longest that the manual allows in it
	affects    func(server string) bool
	kept       time.Duration // as in Cost
	lost       string        // as in Cost
	waitsUntil Moment        // for how long a covered connection may wait beyond the period; see Cost.Drains
}

func (r Record) excuses() (all []excuse) {
	for i, s := range r.Steps {
		if s.Cost.Outage > 0 || s.Cost.UntilRepair {
			all = append(all, r.excuseOfStep(i))
		}
		if s.Cost.MovesBreak {
			all = append(all, r.excusesOfMoves(i)...)
		}
	}
	return all
}

func (r Record) excuseOfStep(i int) excuse {
	s := r.Steps[i]
	x := excuse{
		Period:  Period{From: s.Began, Until: r.Machine.due(s.Ended, s.Cost.Outage)},
		outage:  s.Cost.Outage,
		affects: func(server string) bool { return slices.Contains(s.Cost.Through, server) },
		kept:    s.Cost.Kept,
		lost:    s.Cost.Lost,
	}
	if s.Cost.Drains {
		x.waitsUntil = r.repairOf(i)
	}
	if s.Cost.UntilRepair {
		repaired := r.repairOf(i)
		x.Until = r.Machine.due(repaired, s.Cost.Outage)
		x.outage += repaired - s.Began
	}
	return x
}

func (r Record) excusesOfMoves(i int) (all []excuse) {
	only := r.Steps[i].Cost.MovesOnly
	for _, at := range r.moves(r.span(i)) {
		all = append(all, excuse{
			Period:  Period{From: at - r.Machine.Margin, Until: r.Machine.due(at, 0)},
			affects: func(server string) bool { return only == "" || server == only },
			kept:    r.Steps[i].Cost.MovesKeep,
		})
	}
	return all
}

// repairOf returns when step i counts as repaired: at the end of the next step, or when the clients stop if there is
// none.
func (r Record) repairOf(i int) Moment {
	if i+1 < len(r.Steps) {
		return r.Steps[i+1].Ended
	}
	return r.Watched.Until
}

// delayIn returns how much later than usual an answer may come in a period.
func (r Record) delayIn(p Period) (delay time.Duration) {
	for i, s := range r.Steps {
		if p.overlaps(Period{From: s.Began, Until: r.repairOf(i)}) {
			delay = max(delay, s.Cost.Delay)
		}
	}
	return delay
}

// covers reports whether the connection passed the failed part in the period, and has not worked since.
func (x excuse) covers(e Exchange) bool {
	passed := e.Opens || x.affects(e.Server)
	return passed && x.overlaps(Period{From: e.Since, Until: e.Ended})
}

// spares reports whether the recipe promises to keep the connection.
func (x excuse) spares(e Exchange) bool {
	serverFailed := x.lost != "" && e.Server == x.lost
	return x.kept > 0 && !e.Opens && !serverFailed && e.Opened+x.kept < x.From
}

// lastAttempt returns when a covered exchange gets its first chance after the period.
func (x excuse) lastAttempt(e Exchange) Moment {
	if e.Began >= x.Until {
		return max(e.Began, x.waitsUntil)
	}
	// TCP doubles its pauses, so the next attempt may take as long as the client has waited already.
	waited := x.Until - max(e.Began, x.From)
	return max(x.Until+waited, x.waitsUntil)
}
