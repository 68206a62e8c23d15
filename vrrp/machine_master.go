package vrrp

import (
	"net/netip"
	"time"
)

// masterMemory is what a router remembers in state Master.
type masterMemory struct {
	displaced     netip.Addr // the silent master that it took over from; zero if there was none
	rivalAt       time.Time  // when a second master was last reported; zero if none was
	assertedAt    time.Time  // when it last kept its role against a second master
	contestedAt   time.Time  // when it first heard a better master and began waiting for its group's leader
	withBetter    contest    // how long it has been hearing a better master; see holdsOut
	withDisplaced contest    // how long it has been hearing the displaced master again; see givesBack
}

// enterMaster moves to Master. It advertises before it reports the transition, so that the advert is on the wire before
// the caller sets up the VIPs. displaced is the previous master, or zero if there was none or it resigned.
func (m *Machine) enterMaster(now time.Time, reason Reason, displaced netip.Addr) {
	m.master = m.source
	m.masterInterval = m.cfg.Interval
	m.ceded = false
	m.advertise(now)
	fresh := masterMemory{displaced: displaced}
	m.enter(now, Master, reason, memory{asMaster: fresh})
}

// advertise sends an advert. The next one is due an interval later.
func (m *Machine) advertise(now time.Time) {
	m.send(now, m.advert)
	m.deadline = now.Add(m.cfg.Interval)
}

// advertiseOnTime sends the advert that is due. The next one is due an interval after
// this one was due, so that delays do not add up.
func (m *Machine) advertiseOnTime(now time.Time) {
	next := m.deadline.Add(m.cfg.Interval)
	m.advertise(now)
	if next.After(now) {
		m.deadline = next
	}
}

// joinSlack returns how early an advert may be sent so that it can go out in one batch with other routers' adverts.
// It's a small fraction of the interval, and no more than a typical network delay.
func joinSlack(interval time.Duration) time.Duration { return min(interval/32, 10*time.Millisecond) }

// Join sends a master's next advert now if it is nearly due. Routers that became master
// together then keep sending their adverts together, in one system call. The returned
// slice is valid until the next call.
func (m *Machine) Join(now time.Time) []Action {
	m.actions = m.actions[:0]
	if m.state != Master {
		return m.actions
	}
	slack := joinSlack(m.cfg.Interval)
	nearlyDue := m.deadline.Sub(now) <= slack
	justSent := now.Sub(m.sentAt) < answerSpacing/2
	if nearlyDue && !justSent {
		m.advertise(now)
	}
	return m.actions
}

// answer makes a master reply to another router with an extra advert, either immediately or as soon as answerSpacing
// has passed since the last one.
func (m *Machine) answer(now time.Time) {
	earliest := m.sentAt.Add(answerSpacing)
	if now.Before(earliest) {
		if earliest.Before(m.deadline) {
			m.deadline = earliest
		}
		return
	}
	m.advertise(now)
}

// receiveAsMaster handles an advert in state Master. It follows RFC 9568, section 6.4.3, with exceptions for sync
// groups (mayYield) and for masters that don't preempt (holdsOut, givesBack).
func (m *Machine) receiveAsMaster(now time.Time, from netip.Addr, p *Packet) {
	// "If the Priority in the ADVERTISEMENT is 0, then: Send an ADVERTISEMENT;
	// Reset the Adver_Timer to Advertisement_Interval."
	if p.Priority == 0 {
		m.answer(now)
		return
	}
	// "If the Priority in the ADVERTISEMENT is greater than the local Priority or
	// the Priority in the ADVERTISEMENT is equal to the local Priority and the
	// primary IPvX address of the sender is greater than the local primary IPvX
	// address (based on an unsigned integer comparison of the IPvX addresses in
	// network byte order), then: Cancel Adver_Timer; Set Active_Adver_Interval to
	// Max Advertise Interval contained in the ADVERTISEMENT; ... Set
	// Active_Down_Timer to Active_Down_Interval; Transition to the {Backup} state."
	higher := p.Priority > m.cfg.Priority
	winsTie := p.Priority == m.cfg.Priority && from.Compare(m.source) > 0
	better := higher || winsTie
	switch {
	case better && !m.mayYield(now, p.Interval):
		// The leader of the sync group decides. Until then the regular adverts are enough.
	case better && m.holdsOut(now, from, p):
		// Send no extra advert: the other master would answer each one immediately.
		m.asMaster.assertedAt = now
		m.reportRival(now, from, p.Interval/4)
	case higher:
		m.yield(now, from, p.Interval, ReasonHigherPriority)
	case better:
		m.yield(now, from, p.Interval, ReasonHigherAddress)
	case m.givesBack(now, from, p):
		m.yield(now, from, p.Interval, ReasonSeniority)
	default:
		// "Discard the ADVERTISEMENT and immediately send an ADVERTISEMENT to
		// assert {Active} state to the sending VRRP router and to update any
		// learning bridges"
		m.asMaster.assertedAt = now
		m.answer(now)
		m.reportRival(now, from, rivalSpacing)
	}
}

// reportRival reports a second master as a ReasonRival transition, unless the last such report was less than spacing
// ago.
func (m *Machine) reportRival(now time.Time, rival netip.Addr, spacing time.Duration) {
	lastReport := m.asMaster.rivalAt
	if lastReport.IsZero() || now.Sub(lastReport) >= spacing {
		m.asMaster.rivalAt = now
		m.report(now, Master, ReasonRival, rival)
	}
}

// yield sends a last advert and becomes a backup of the master at the address to. Hosts might have learned our MAC
// address while both routers were master. The last advert tells the other master that it had a rival and must repeat
// its announcements.
func (m *Machine) yield(now time.Time, to netip.Addr, interval time.Duration, reason Reason) {
	m.advertise(now)
	m.master = to
	m.masterInterval = interval
	m.enterBackup(now, reason)
}

// yieldIfStalled turns a master into a backup if it hasn't sent an advert for longer than a backup waits
// (RouterConfig.Patience), because another router will have taken over by now. The address owner stays master, because
// it would win anyway.
func (m *Machine) yieldIfStalled(now time.Time) {
	if m.state != Master || m.cfg.Priority == OwnerPriority {
		return
	}
	if silence := now.Sub(m.sentAt); silence <= m.cfg.Patience() {
		return
	}
	m.resetMaster()
	m.enterBackup(now, ReasonStalled)
}
