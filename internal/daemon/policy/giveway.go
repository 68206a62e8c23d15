package policy

import (
	"time"

	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// confirmTime is how long a master has to be outclassed before it hands over. The nodes inspect themselves at
	// different moments, so one of them always seems to be ahead when both break or recover together.
	confirmTime = 5 * time.Second
	// trackerConfirmTime replaces it if one of the master's own trackers has just failed.
	trackerConfirmTime = time.Second
	// calmTime is the shortest time between two handovers for the reason Outclassed.
	calmTime = 30 * time.Second
	// arrivalTime is how long a new master needs to find the faults that it already had, with two inspections.
	arrivalTime = 15 * time.Second
	// retryTime replaces it after an attempt that found no successor, and for a fault that clients don't notice.
	retryTime = 5 * time.Minute
)

// The reasons why a master hands over without a command (Action is GiveWay).
const (
	// Outclassed means that this master has every fault that its successor has, and more; see Comparison.Fault.
	Outclassed Reason = "outclassed"
	// NoResources means that this master keeps failing to get its units or cloud addresses, and another node can try.
	NoResources Reason = "no-resources"
	// Wanted means that a node that would preempt this master is waiting for its units to stop.
	Wanted Reason = "wanted"
	// Displaced means that the master that this node replaced is back within max_pause, and can't preempt.
	Displaced Reason = "displaced"
)

// reasonToGiveWay returns why this node should hand over now, or "" if it shouldn't. m is the result of afterComparing.
func (s *Situation) reasonToGiveWay(m Memory) Reason {
	switch {
	case s.Node.State != vrrp.Master:
	case s.Node.LacksResources:
		return NoResources
	case m.Trying && within(retryTime, m.GaveWayAt, s.Now):
	case s.Node.Wanted:
		return Wanted
	// With preemption, this node was about to take over anyway, unless it had handed over.
	case s.Node.PausedIsBack && (!s.Settings.Preempt || m.CededBy != ""):
		return Displaced
	case m.Stands, within(calmTime, m.GaveWayAt, s.Now):
	case !m.GiveWayAt.IsZero() && !s.Now.Before(m.GiveWayAt):
		return Outclassed
	}
	return ""
}

// afterComparing returns the memory updated with whether this master is outclassed, and with when it should hand over.
func (m Memory) afterComparing(s *Situation) Memory {
	c := s.Comparison
	isMaster := s.Node.State == vrrp.Master
	isNew := within(arrivalTime, s.Node.Since, s.Now)
	outclassed := isMaster && c.Fault.Exists()
	justFailed := s.Node.DownTrackers > m.DownTrackers
	m.DownTrackers = s.Node.DownTrackers
	m.Lacked = false

	if s.Node.State == vrrp.Init || (isMaster && s.Node.Since.After(m.CededAt) && !s.Node.StandsIn) {
		m.CededBy, m.CededAt = "", time.Time{}
	}
	if s.Node.State == vrrp.Backup || (isMaster && !outclassed && !s.Node.Wanted && !s.Node.PausedIsBack) {
		m.Trying = false
	}
	if !m.Trying && !s.Node.Unsure && !within(calmTime, m.GaveWayAt, s.Now) {
		m.GaveWayAt = time.Time{}
	}

	cameWithVIP := c.CededBy == peermsg.ByHaldir && c.Fault.Kind.Effect() == hindrance.MovesOnce
	switch {
	case s.Order == TakeBack, outclassed && isNew && (c.CededBy == peermsg.ByForce || cameWithVIP):
		m.Stands = true
	case !isMaster, !outclassed && !isNew:
		m.Stands = false
	}

	switch {
	case !outclassed:
		m.GiveWayAt = time.Time{}
	case !m.GiveWayAt.IsZero():
	case c.Fault.Is(hindrance.NoResult): // clients are still served, so there's no hurry
		m.GiveWayAt = timex.Later(s.Node.Since.Add(calmTime), m.GaveWayAt.Add(retryTime))
	case c.CededBy == peermsg.ByHaldir && within(calmTime-confirmTime, s.Node.Since, s.Now):
		m.GiveWayAt = s.Node.Since.Add(calmTime)
	case isNew && c.CededBy == peermsg.ByOperator: // the successor was serving a moment ago
		m.GiveWayAt = s.Now
	case justFailed:
		m.GiveWayAt = s.Now.Add(trackerConfirmTime)
	default:
		m.GiveWayAt = s.Now.Add(confirmTime)
	}
	return m
}
