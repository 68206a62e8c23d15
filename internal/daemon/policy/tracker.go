package policy

import (
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
)

const (
	// noResultAfter is for how long the checks of a tracker may be inconclusive before its node is unsure.
	noResultAfter = 30 * time.Second
	// peakRecovery is how soon a server answers again if only its clients had made it slow.
	peakRecovery = time.Minute
	// patienceLasts is for how long a tracker stays patient after the last slow answer.
	patienceLasts = 10 * time.Minute
	// hangFoundWithin is how long a patient tracker needs to find a server that hangs. It leaves time for an election.
	hangFoundWithin = 25 * time.Second
	// slowLasts is for how long a server counts as slow after a slow answer.
	slowLasts = 15 * time.Second
)

// Tracker is what the policy remembers of the checks of one tracker. It has to outlive the process.
//
// If a master's server times out, and answers again once the clients have left, it was only busy. The move did not help,
// because the clients make the next server slow. So the tracker becomes patient: its checks get a longer timeout. Any
// other failure counts as before.
type Tracker struct {
	// TimedOutAt is when timeouts took the tracker down on this master. It is zero after any other result.
	TimedOutAt time.Time `json:"timed_out_at,omitzero"`
	// SlowAt is when a check last took longer than its configured timeout. It is zero unless the tracker is patient.
	SlowAt time.Time `json:"slow_at,omitzero"`
	// InconclusiveSince is since when its checks have had no result. It is zero otherwise.
	InconclusiveSince time.Time `json:"inconclusive_since,omitzero"`
}

// Next returns the memory of a tracker with a check after a verdict. The argument master is true if this node has the
// addresses.
func (m Tracker) Next(t config.Tracker, v healthcheck.Verdict, master bool, now time.Time) Tracker {
	m.InconclusiveSince = trueSince(m.InconclusiveSince, isInconclusive(v), now)
	if !mayBeBusy(t) {
		return m
	}

	timedOut := v.Status == healthcheck.Down && v.Reason == healthcheck.ReasonTimeout
	rising := v.Status == healthcheck.Down && v.Rising > 0
	switch {
	case timedOut && master && m.TimedOutAt.IsZero():
		m.TimedOutAt = now
	case timedOut, rising:
	case v.Status == healthcheck.Up && within(peakRecovery, m.TimedOutAt, now):
		m.SlowAt = m.TimedOutAt
		m.TimedOutAt = time.Time{}
	default:
		m.TimedOutAt = time.Time{}
	}

	switch {
	case !within(patienceLasts, m.SlowAt, now):
		m.SlowAt = time.Time{}
	case v.Duration > t.Check.Timeout && v.Checked.After(m.SlowAt):
		m.SlowAt = v.Checked
	}
	return m
}

// Timeout returns the timeout for the checks of a tracker.
func (m Tracker) Timeout(t config.Tracker) time.Duration {
	if m.SlowAt.IsZero() {
		return t.Check.Timeout
	}
	patient := (hangFoundWithin - t.Check.Every) / time.Duration(t.Check.Fall)
	return max(t.Check.Timeout, patient.Truncate(100*time.Millisecond))
}

// Slow reports whether only its patience keeps the tracker up.
func (m Tracker) Slow(now time.Time) bool { return within(slowLasts, m.SlowAt, now) }

// NoResult reports whether the checks of a tracker have been inconclusive for long: for longer than a failure would need
// to count.
func (m Tracker) NoResult(t config.Tracker, now time.Time) bool {
	untilDown := time.Duration(t.Check.Fall) * t.Check.Every
	return !m.InconclusiveSince.IsZero() && now.Sub(m.InconclusiveSince) >= max(noResultAfter, untilDown)
}

// mayBeBusy reports whether the clients of this node can make a tracker time out.
func mayBeBusy(t config.Tracker) bool {
	asksServer := t.Kind == config.TrackCheck && t.OfServer()
	return asksServer || t.Kind == config.TrackScript
}

// isInconclusive reports whether the last check could not be made.
func isInconclusive(v healthcheck.Verdict) bool {
	switch v.Reason {
	case healthcheck.ReasonCannot, healthcheck.ReasonResources, healthcheck.ReasonPanic:
		return true
	}
	return false
}
