package judge

import "time"

// Machine describes the timing of the machine that ran a cell, so that its delays aren't blamed on haldir.
type Machine struct {
	// Margin is added to each time of the manual, for the work that follows a timer.
	Margin time.Duration
	// Stalls are the periods in which it ran no program, in the order of time.
	Stalls []Period
	// Tolerance is for how long it may stall without disturbing the pair.
	Tolerance time.Duration
}

// due returns the deadline for something that the manual says takes the documented time, counted from the moment from.
// It adds the Margin and any stalls.
func (m Machine) due(from Moment, documented time.Duration) Moment {
	due := from + documented + m.Margin
	for _, s := range m.Stalls {
		if s.overlaps(Period{From: from, Until: due}) {
			due += s.Until - max(s.From, from)
		}
	}
	return due
}

// reaction is how soon after a stall the pair and the clients show what it has caused.
const reaction = time.Second

// explains reports whether the machine has stalled for too long during a breach, or just before it.
func (m Machine) explains(b Breach) bool {
	return m.StalledIn(Period{From: b.From - reaction, Until: b.Until})
}

// StalledIn reports whether the stalls that overlap p add up to more than the Tolerance.
func (m Machine) StalledIn(p Period) bool {
	var stalled time.Duration
	for _, s := range m.Stalls {
		if s.overlaps(p) {
			stalled += s.length()
		}
	}
	return stalled > m.Tolerance
}
