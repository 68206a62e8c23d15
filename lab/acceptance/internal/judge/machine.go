package judge

import "time"

// Machine says how punctual the machine was on which a cell was played.
type Machine struct {
	// Margin is added to each time of the manual, for the work that follows a timer.
	Margin time.Duration
	// Stalls are the periods in which it ran no program, in the order of time.
	Stalls []Period
	// Tolerance is for how long it may stall without disturbing the pair.
	Tolerance time.Duration
}

// due returns when something must have happened for which the manual gives a time. Stalls do not count.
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
	p := Period{From: b.From - reaction, Until: b.Until}
	var stalled time.Duration
	for _, s := range m.Stalls {
		if s.overlaps(p) {
			stalled += s.length()
		}
	}
	return stalled > m.Tolerance
}
