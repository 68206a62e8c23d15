package judge

import (
	"slices"
	"time"
)

// Lag is how long haldir may take to report what clients see.
const Lag = 15 * time.Second

// past returns the Lag before the reading. The reading doesn't have to reflect events in that period yet.
func (r Reading) past() Period { return Period{From: r.At - Lag, Until: r.At} }

// wrongHealth finds the readings that contradict the effect of a step, once that is due and the Lag is over.
func (r Record) wrongHealth() (found []Breach) {
	for _, reading := range r.Readings {
		s := r.stepAt(reading.At)
		due := s.Ended + max(Lag, s.Effect.Within+Notice)
		if reading.At >= due && !r.shows(reading, s.Effect.Health) {
			const text = "after %q, the pair is %s, but %v"
			found = append(found, breach(Truthful, reading.past(), text, s.Name, s.Effect.Health, reading))
		}
	}
	return found
}

func (r Record) shows(reading Reading, health Health) bool {
	switch health {
	case Sound:
		return reading.OK
	case Impaired, Doubtful:
		warnsMeanwhile := func(other Reading) bool { return !other.OK && (other.At-reading.At).Abs() < Notice }
		return reading.Status == Redundant && slices.ContainsFunc(r.Readings, warnsMeanwhile)
	case Unsteady:
		return reading.Status == Redundant
	case Exposed:
		return reading.Status != Redundant
	case Panicking:
		return reading.Status == NotServed
	}
	return true
}

// falseClaims finds the readings that contradict what the clients have seen for all of the Lag before.
func (r Record) falseClaims() (found []Breach) {
	for _, reading := range r.Readings {
		opened, failed := r.count(reading.At-Lag, reading.At)
		justRepaired := reading.At-r.stepAt(reading.At).Ended < Notice // the clients have yet to try again
		outage := opened == 0 && failed > 0 && !justRepaired
		calm := opened > 0 && failed == 0
		claims := reading.claims()
		green := slices.Contains(claims, Redundant) || slices.Contains(claims, Served)
		health := r.stepAt(reading.At).Effect.Health
		panicking := health == Panicking || r.stepAt(reading.At-Lag).Effect.Health == Panicking
		switch {
		case reading.At-reading.Started < Lag: // the node has not seen all of that
		case health == Unseen, health == Doubtful:
		case outage && green:
			found = append(found, breach(Truthful, reading.past(), "no client can connect, but %v", reading))
		case calm && !panicking && slices.Contains(claims, NotServed):
			found = append(found, breach(Truthful, reading.past(), "all clients are served, but %v", reading))
		}
	}
	return found
}

// count returns how many connections were opened in a period, and how many exchanges failed. A new connection also
// counts as failed if its first answer is overdue at the end of the period.
func (r Record) count(from, to Moment) (opened, failed int) {
	for _, e := range r.Exchanges {
		overdue := e.Opens && e.Began+Notice < to && e.Ended > to
		switch {
		case overdue:
			failed++
		case e.Ended < from || e.Ended > to:
		case e.failed():
			failed++
		case e.Opens:
			opened++
		}
	}
	return opened, failed
}

// lastingDisagreements finds the readings in which a node's claims (see Reading) have disagreed with each other for
// longer than Lag, while its status stayed the same.
func (r Record) lastingDisagreements() (found []Breach) {
	first := make(map[string]Reading) // of the present disagreement of each node
	for _, reading := range r.Readings {
		agree := len(slices.Compact(reading.claims())) == 1
		earlier, differed := first[reading.Node]
		continues := differed && earlier.Status == reading.Status && earlier.Started == reading.Started
		switch {
		case agree:
			delete(first, reading.Node)
		case !continues:
			first[reading.Node] = reading
		case reading.At-earlier.At > Lag:
			found = append(found, breach(Truthful, reading.past(), "for more than %v, %v", Lag, reading))
		}
	}
	return found
}
