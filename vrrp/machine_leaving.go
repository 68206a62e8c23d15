package vrrp

import (
	"net/netip"
	"time"
)

// leavingMemory is what a router remembers in state Leaving.
type leavingMemory struct {
	rejoins   bool // it becomes a backup afterward (or master, if there's no successor) instead of going to Init
	successor bool // another router has advertised as master
	outranked bool // the successor has a higher priority
}

// enterLeaving moves to Leaving: it resigns with a priority-0 advert, and waits up to HandoverBound for a successor.
func (m *Machine) enterLeaving(now time.Time, reason Reason, fresh leavingMemory) {
	// "Cancel the Adver_Timer; Send an ADVERTISEMENT with Priority = 0"
	// (RFC 9568, section 6.4.3)
	m.send(now, m.resign)
	m.resetMaster()
	m.deadline = now.Add(HandoverBound(m.cfg.Interval))
	m.enter(now, Leaving, reason, memory{asLeaving: fresh})
}

// receiveAsLeaving handles an advert in state Leaving. Unless its priority is 0, the sender is the successor, and the
// first such advert cuts the remaining wait to handoverOverlap.
func (m *Machine) receiveAsLeaving(now time.Time, from netip.Addr, p *Packet) {
	if p.Priority == 0 {
		return
	}
	m.master = from
	m.masterInterval = p.Interval
	m.asLeaving.outranked = p.Priority > m.cfg.Priority
	if m.asLeaving.successor {
		return
	}
	m.asLeaving.successor = true
	overlap := handoverOverlap(m.cfg.Interval)
	if at := now.Add(overlap); at.Before(m.deadline) {
		m.deadline = at
	}
}

// leavesWithoutSuccessor reports whether the router is in Leaving on its way to Init, and hasn't heard a successor yet.
func (m *Machine) leavesWithoutSuccessor() bool {
	return m.state == Leaving && !m.asLeaving.rejoins && !m.asLeaving.successor
}

// endLeaving handles the timer's expiry in state Leaving. A router that's stopping goes to Init. One that handed over
// on request becomes a backup, or master again if it heard no successor.
func (m *Machine) endLeaving(now time.Time) {
	reason := ReasonHandoverTimeout
	if m.asLeaving.successor {
		reason = ReasonSuccessor
	}
	switch {
	case !m.asLeaving.rejoins:
		m.enterInit(now, reason)
	case m.asLeaving.successor:
		// A successor of higher priority is the preferred master, and needs no protection
		// from preemption.
		m.ceded = !m.asLeaving.outranked
		m.enterBackup(now, reason)
	default:
		m.enterMaster(now, reason, netip.Addr{})
	}
}
