package policy

import (
	"cmp"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
)

const (
	// noResultAfter is the minimum time for which a tracker's checks must be inconclusive before Tracker.NoResult
	// reports it.
	noResultAfter = 30 * time.Second
	// peakWindow is how close to a tracker's timeout the other signs of a load spike must be: the server's recovery,
	// and the tracker's failure on another node.
	peakWindow = time.Minute
	// patienceLasts is how long a tracker keeps its longer timeout after a load spike. Slow answers extend that only
	// while no other node could serve instead.
	patienceLasts = 10 * time.Minute
	// hangFoundWithin is the time in which a tracker with a raised timeout must still detect a hung server. Together
	// with the election, a hang then costs less than half a minute.
	hangFoundWithin = 25 * time.Second
	// slowLasts is how long Tracker.Slow stays true after a slow answer, so that the warning doesn't flicker.
	slowLasts = 15 * time.Second
)

// Tracker is what the policy remembers about one tracker's checks, in order to recognize load spikes and checks that
// get no result. The director saves it for the process that replaces it.
//
// In a load spike, the master's server times out, the VIP moves, and the server recovers once the clients have left.
// The clients then overload the server on the next node, so the move hasn't helped. A tracker that has seen this whole
// sequence becomes "patient", which means that its checks get a longer timeout. Other kinds of failure, such as a
// refused connection, count just as quickly as before.
type Tracker struct {
	// TimedOutAt is when timeouts took the tracker down while this node was master. It's cleared when the tracker is up
	// again or fails in another way.
	TimedOutAt time.Time `json:"timed_out_at,omitzero"`
	// BusyAt is the last TimedOutAt from which the server recovered without a restart, which suggests that it was only
	// overloaded. It's cleared after peakWindow.
	BusyAt time.Time `json:"busy_at,omitzero"`
	// PatientSince is when the tracker's timeout was raised, or zero while the configured timeout applies.
	PatientSince time.Time `json:"patient_since,omitzero"`
	// SlowAt is when a check last took longer than the configured timeout. It's only set while the timeout is raised.
	SlowAt time.Time `json:"slow_at,omitzero"`
	// InconclusiveSince is when the tracker's checks stopped producing results, or zero if the last one had a result.
	InconclusiveSince time.Time `json:"inconclusive_since,omitzero"`
}

// Observation is the input of Tracker.Next: what this node currently knows about one tracker.
type Observation struct {
	Now time.Time
	// Verdict is the current state of the tracker's check on this node.
	Verdict healthcheck.Verdict
	// Master is true if this node holds the VIPs of a virtual router that uses the tracker.
	Master bool
	// FailedElsewhere equals Now while moving the VIP wouldn't help, because the tracker is failing on another node or
	// no other node could take over. Otherwise it's when the tracker last failed on another master, or zero if it never
	// did.
	FailedElsewhere time.Time
}

// Next returns the tracker's memory updated with an observation, which may raise its timeout or restore the configured
// one. t.Check must not be nil.
func (m Tracker) Next(t config.Tracker, o Observation) Tracker {
	m.InconclusiveSince = trueSince(m.InconclusiveSince, isInconclusive(o.Verdict), o.Now)
	// State saved by release 0.7.0 has SlowAt but no PatientSince.
	m.PatientSince = cmp.Or(m.PatientSince, m.SlowAt)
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

// staysPatient reports whether the tracker keeps its raised timeout. That normally ends after patienceLasts. Slow
// answers extend it only while no other node could serve, because otherwise a node that's always slow would keep the
// VIP forever.
func (m Tracker) staysPatient(o Observation) bool {
	noAlternative := o.FailedElsewhere.Equal(o.Now)
	return within(patienceLasts, m.PatientSince, o.Now) || (noAlternative && within(patienceLasts, m.SlowAt, o.Now))
}

// watchForPeak looks for the signs of a load spike while the tracker still has its configured timeout. It sets
// PatientSince once the server has timed out on this master and recovered, and o.FailedElsewhere shows that moving the
// VIP doesn't help.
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

// Timeout returns the timeout to use for the tracker's checks. That's the configured one, except after a load spike,
// when it's raised as far as hangFoundWithin allows.
func (m Tracker) Timeout(t config.Tracker) time.Duration {
	if m.PatientSince.IsZero() {
		return t.Check.Timeout
	}
	patient := (hangFoundWithin - t.Check.Every) / time.Duration(t.Check.Fall)
	return max(t.Check.Timeout, patient.Truncate(100*time.Millisecond))
}

// Slow reports whether a recent check took longer than the configured timeout, so that only the raised timeout is
// keeping the tracker up.
func (m Tracker) Slow(now time.Time) bool { return within(slowLasts, m.SlowAt, now) }

// NoResult reports whether the tracker's checks have been inconclusive for noResultAfter, and also for as long as
// failing checks would take to bring it down.
func (m Tracker) NoResult(t config.Tracker, now time.Time) bool {
	untilDown := time.Duration(t.Check.Fall) * t.Check.Every
	return !m.InconclusiveSince.IsZero() && now.Sub(m.InconclusiveSince) >= max(noResultAfter, untilDown)
}

// mayBeBusy reports whether client load could make a tracker time out. That's true of checks of a server on this host,
// and of scripts.
func mayBeBusy(t config.Tracker) bool {
	asksServer := t.Kind == config.TrackCheck && t.OfServer()
	return asksServer || t.Kind == config.TrackScript
}

// isInconclusive reports whether the last check couldn't be carried out, so that it says nothing about the server.
func isInconclusive(v healthcheck.Verdict) bool {
	switch v.Reason {
	case healthcheck.ReasonCannot, healthcheck.ReasonResources, healthcheck.ReasonPanic:
		return true
	}
	return false
}
