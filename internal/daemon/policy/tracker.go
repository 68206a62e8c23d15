package policy

import (
	"cmp"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
)

const (
	// noResultAfter is for how long the checks of a tracker may be inconclusive before its node is unsure.
	noResultAfter = 30 * time.Second
	// peakWindow is how far from a timeout the other signs of a peak may be.
	peakWindow = time.Minute
	// patienceLasts is for how long a tracker stays patient, if another node could serve instead.
	patienceLasts = 10 * time.Minute
	// hangFoundWithin is how long a patient tracker needs to find a server that hangs. It leaves time for an election.
	hangFoundWithin = 25 * time.Second
	// slowLasts is for how long a server counts as slow after a slow answer.
	slowLasts = 15 * time.Second
)

// Tracker is what the policy remembers of the checks of one tracker. It has to outlive the process.
//
// In a peak of load, the master's server times out, and answers again once the clients have left. They then make the
// next server fail, so the move has not helped. A tracker that has seen all of this becomes patient: its checks get a
// longer timeout. Any other failure counts as before.
type Tracker struct {
	// TimedOutAt is when timeouts took the tracker down on this master. It is zero after any other result.
	TimedOutAt time.Time `json:"timed_out_at,omitzero"`
	// BusyAt is a recent TimedOutAt after which the server has answered again by itself.
	BusyAt time.Time `json:"busy_at,omitzero"`
	// PatientSince is zero unless the tracker is patient.
	PatientSince time.Time `json:"patient_since,omitzero"`
	// SlowAt is when a check last took longer than its configured timeout. It is zero unless the tracker is patient.
	SlowAt time.Time `json:"slow_at,omitzero"`
	// InconclusiveSince is since when its checks have had no result. It is zero otherwise.
	InconclusiveSince time.Time `json:"inconclusive_since,omitzero"`
}

// Observation is what a node knows of a tracker at one moment.
type Observation struct {
	Now     time.Time
	Verdict healthcheck.Verdict
	Master  bool // this node has the addresses
	// FailedElsewhere is Now while the tracker fails on another node, or no other node could take over. Otherwise it is
	// when the tracker last failed on another master, or zero.
	FailedElsewhere time.Time
}

// Next returns the memory of a tracker with a check after an observation.
func (m Tracker) Next(t config.Tracker, o Observation) Tracker {
	m.InconclusiveSince = trueSince(m.InconclusiveSince, isInconclusive(o.Verdict), o.Now)
	m.PatientSince = cmp.Or(m.PatientSince, m.SlowAt) // release 0.7.0 saves only the latter
	switch {
	case !mayBeBusy(t):
	case m.PatientSince.IsZero():
		return m.watchForPeak(o)
	case !m.staysPatient(o):
		return Tracker{InconclusiveSince: m.InconclusiveSince}
	case o.Verdict.Duration > t.Check.Timeout && o.Verdict.Checked.After(m.SlowAt):
		m.SlowAt = o.Verdict.Checked
	}
	return m
}

// staysPatient reports whether the patience continues. Slow answers prolong it only while its end would leave the
// clients without any node.
func (m Tracker) staysPatient(o Observation) bool {
	noAlternative := o.FailedElsewhere.Equal(o.Now)
	return within(patienceLasts, m.PatientSince, o.Now) || (noAlternative && within(patienceLasts, m.SlowAt, o.Now))
}

// watchForPeak is Next for a tracker that is not patient.
func (m Tracker) watchForPeak(o Observation) Tracker {
	v := o.Verdict
	timedOut := v.Status == healthcheck.Down && v.Reason == healthcheck.ReasonTimeout
	rising := v.Status == healthcheck.Down && v.Rising > 0
	switch {
	case timedOut && o.Master && m.TimedOutAt.IsZero():
		m.TimedOutAt = o.Now
	case timedOut, rising: // the server may still recover by itself
	case v.Status == healthcheck.Up && !m.TimedOutAt.IsZero():
		m.BusyAt = m.TimedOutAt
		m.TimedOutAt = time.Time{}
	default: // a refusal or a reset shows a restart, so the timeouts were a hang and no peak
		m.TimedOutAt = time.Time{}
	}

	otherFailed := o.FailedElsewhere.After(m.BusyAt.Add(-peakWindow)) // the peak may have reached that node first
	switch {
	case !within(peakWindow, m.BusyAt, o.Now):
		m.BusyAt = time.Time{}
	case otherFailed:
		return Tracker{PatientSince: o.Now, SlowAt: m.BusyAt, InconclusiveSince: m.InconclusiveSince}
	}
	return m
}

// Timeout returns the timeout for the checks of a tracker.
func (m Tracker) Timeout(t config.Tracker) time.Duration {
	if m.PatientSince.IsZero() {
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
