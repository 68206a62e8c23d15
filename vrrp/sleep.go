package vrrp

import "time"

// handleSuspension checks whether the host has been suspended since the last call, and if so, counts that time against
// every router's timers. The monotonic clock stands still during a suspension, but the other nodes keep running.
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

// shiftTimesBack moves the timer's deadline and the time of the last advert back by d, as if the clock had kept running
// during a suspension of that length.
func (m *Machine) shiftTimesBack(d time.Duration) {
	m.sentAt = m.sentAt.Add(-d)
	if !m.deadline.IsZero() {
		m.deadline = m.deadline.Add(-d)
	}
}
