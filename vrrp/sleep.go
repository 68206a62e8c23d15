package vrrp

import "time"

// handleSuspension accounts for a suspension of the machine since the last call: its clocks
// stood still, while its peers kept running.
func (l *loop) handleSuspension(now time.Time) {
	slept := l.timer.Slept()
	suspension := slept - l.slept
	if suspension < MinInterval { // small differences come from reading two clocks
		return
	}
	l.slept = slept
	l.log.Warn("this node was suspended", "for", suspension)
	for _, r := range l.routers {
		r.heard.at = r.heard.at.Add(-suspension)
		if r.machine != nil {
			actions := r.machine.Step(now, Event{Kind: EventWake, Slept: suspension})
			l.perform(r, actions)
		}
	}
}

// shiftTimesBack moves the times in the state machine back by d, as if its clock had not stood still.
func (m *Machine) shiftTimesBack(d time.Duration) {
	m.sentAt = m.sentAt.Add(-d)
	if !m.deadline.IsZero() {
		m.deadline = m.deadline.Add(-d)
	}
}
