package acceptance

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/lab/guest"
)

// machine records when the processors that play a cell stand still.
type machine struct {
	processors []*testenv.Stalls
	interval   time.Duration // of the adverts
	since      time.Time
}

func (c *cell) watchMachine() machine {
	m := machine{interval: c.router().Interval, since: time.Now()}
	if _, inside := guest.Inside(); !inside { // the clock of the guest stands still with it
		m.processors = testenv.WatchProcessors(c)
	}
	return m
}

// tooBusy reports whether a processor has stood still for two of three intervals. That can cause a takeover.
func (m machine) tooBusy() bool {
	for at := m.since; at.Before(time.Now()); at = at.Add(m.interval) {
		if m.stoodStill(at, at.Add(3*m.interval), 2*m.interval) {
			return true
		}
	}
	return false
}

// pausedAt reports whether a processor stood still for three quarters of an interval, at a moment or just before it.
// The supervisor then takes the speaker for hung, and Go's HTTP client gives up its connection.
func (m machine) pausedAt(at time.Time) bool {
	return m.stoodStill(at.Add(-3*m.interval), at.Add(m.interval), m.interval*3/4)
}

func (m machine) stoodStill(from, to time.Time, longerThan time.Duration) bool {
	return slices.ContainsFunc(m.processors, func(s *testenv.Stalls) bool { return s.Within(from, to) > longerThan })
}
