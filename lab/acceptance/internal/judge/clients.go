package judge

import "time"

// Notice is the time in which a client that sends learns that its connection is gone, or gives up opening one.
const Notice = 4 * time.Second

// excuse is a period in which the service may be down.
type excuse struct{ from, until Moment }

func (r Record) excuses() (all []excuse) {
	for i, s := range r.Steps {
		if s.Kind == Failure {
			all = append(all, excuse{from: s.Began, until: s.Ended + s.Allowed})
		}
		repaired := i+1 < len(r.Steps)
		if s.Kind == Blunder && repaired {
			repair := r.Steps[i+1]
			all = append(all, excuse{from: s.Began, until: repair.Ended + s.Allowed})
		}
	}
	return all
}

// covers reports whether the connection was open in the period, and has not worked since.
func (x excuse) covers(e Exchange) bool { return e.Since <= x.until && e.Ended >= x.from }

// deadline returns when a covered exchange must have ended, in one way or the other.
func (x excuse) deadline(e Exchange) Moment {
	if e.Began >= x.until {
		return e.Began + Notice
	}
	// TCP doubles its pauses, so the next attempt may take as long as the client has waited already.
	waited := x.until - max(e.Began, x.from)
	return x.until + waited + Notice
}

func (r Record) harmedClients() (found []Breach) {
	excuses := r.excuses()
	for _, e := range r.Exchanges {
		var deadline Moment
		excused := false
		for _, x := range excuses {
			if x.covers(e) {
				excused = true
				deadline = max(deadline, x.deadline(e))
			}
		}
		switch {
		case excused && e.Ended > deadline:
			waited := (e.Ended - e.Began).Round(time.Millisecond)
			found = append(found, breach(Prompt, e.Ended, "%s has waited for %v", e.Client, waited))
		case !excused && e.failed():
			step := r.stepAt(e.Ended).Name
			found = append(found, breach(r.ruleAt(e.Ended), e.Ended, "after %q, %s: %s", step, e.Client, e.Err))
		}
	}
	return found
}
