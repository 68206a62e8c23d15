package policy

import (
	"time"

	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/vrrp"
)

// stallMemory is for how long after a stall the next one waits for preempt_delay.
const stallMemory = 10 * time.Minute

// Memory is what one decision passes on to the next. It has to outlive the process.
type Memory struct {
	// WaitingSince is since when only a delay has kept this node from replacing the master. It is zero otherwise.
	WaitingSince time.Time `json:"waiting_since,omitzero"`
	// RelievingSince is since when this node has been ready to replace a last resort. It is zero otherwise.
	RelievingSince time.Time `json:"relieving_since,omitzero"`
	// MasterPeakPriority is the highest priority that the master has had with the configuration ConfigDigest, while
	// this node was backup. An advert does not say whether a low priority is a fault or a preference, but a fall from
	// MasterPeakPriority is a fault.
	MasterPeakPriority uint8  `json:"best,omitempty"`
	ConfigDigest       string `json:"config,omitempty"`
	// MasterDrop is how far below MasterPeakPriority the master was in its last report of a fault, if this node had not
	// fallen as far. A reload does not end that fault.
	MasterDrop uint8 `json:"fall,omitempty"`
	// WasWorse is true if the last comparison with the master went against this node.
	WasWorse bool `json:"was_worse,omitempty"`
	// StalledAt is when this node last came back from a stall. DelayWaived is true while it may return at once from it.
	StalledAt   time.Time `json:"stalled_at,omitzero"`
	DelayWaived bool      `json:"waived,omitempty"`
	// PausedAt replaces StalledAt for a silence that max_pause covers. The node returns immediately from every one.
	PausedAt time.Time `json:"paused_at,omitzero"`
	// GaveWayAt is when this master last tried to give way. The caller of Decide sets it, and a result of the tracker
	// clears it.
	GaveWayAt time.Time `json:"gave_way_at,omitzero"`
}

// observe returns the memory with the news of a situation, before a rule is chosen.
func (m Memory) observe(s *Situation) Memory {
	isNews := s.Node.Since.After(timex.Later(m.StalledAt, m.PausedAt))
	paused := s.Node.Silent > 0 && s.Node.Silent <= s.Settings.PauseTimeout
	switch {
	case isNews && paused:
		m.DelayWaived = true
		m.PausedAt = s.Node.Since
	case isNews && s.Node.Stalled:
		m.DelayWaived = !m.stalledLately(s.Node.Since)
		m.StalledAt = s.Node.Since
	}

	if !s.Node.Unsure {
		m.GaveWayAt = time.Time{}
	}

	report := s.Master.Report
	switch {
	case s.Node.State == vrrp.Init && s.Order == HandedOver: // the successor may fail while this node is away
	case s.Node.State != vrrp.Backup:
		m.MasterPeakPriority = 0
		m.MasterDrop = 0
		m.ConfigDigest = ""
	case report == nil:
		m.MasterPeakPriority = max(m.MasterPeakPriority, s.Master.Priority)
	default:
		m = m.withReport(*report, s.ownFall())
	}
	return m
}

// withReport returns the memory of a backup after a report of its master.
func (m Memory) withReport(r Report, ownFall uint8) Memory {
	if !r.Failing {
		m.MasterDrop = 0
	}
	if m.ConfigDigest != "" && m.ConfigDigest != r.ConfigDigest { // a reload may have changed the priority
		m.MasterPeakPriority = r.Priority + min(m.MasterDrop, vrrp.OwnerPriority-r.Priority)
	}
	m.MasterPeakPriority = max(m.MasterPeakPriority, r.Priority)
	m.ConfigDigest = r.ConfigDigest
	m.MasterDrop = 0
	if fall := m.MasterPeakPriority - r.Priority; r.Failing && fall > ownFall {
		m.MasterDrop = fall
	}
	return m
}

// after returns the memory once a rule is chosen.
func (m Memory) after(r rule, now time.Time) Memory {
	m.WaitingSince = trueSince(m.WaitingSince, r.allowed, now)
	m.RelievingSince = trueSince(m.RelievingSince, r.reason == LastResort, now)
	if r.reason != NoMaster { // the next advert shows more
		m.DelayWaived = m.DelayWaived && r.allowed
		mayAwaitMessage := r.reason == NoMessage || r.reason == CatchingUp // the longer wait hides the shorter one
		m.WasWorse = r.reason == Worse || (m.WasWorse && mayAwaitMessage)
	}
	return m
}

func (m Memory) stalledLately(now time.Time) bool { return within(stallMemory, m.StalledAt, now) }

// trueSince returns since when a condition has held, given the previous result. It is zero if the condition is false.
func trueSince(since time.Time, holds bool, now time.Time) time.Time {
	switch {
	case !holds:
		return time.Time{}
	case since.IsZero():
		return now
	}
	return since
}

// within reports whether an event has happened, less than a duration ago.
func within(d time.Duration, event, now time.Time) bool { return !event.IsZero() && now.Sub(event) < d }
