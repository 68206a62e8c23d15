package vrrp

import "time"

const (
	// foreseeAhead is how long before a likely takeover the Speaker.Foresee callback runs. It's long enough for
	// sleeping processes to warm up, and too short for them to cool down again. If the master is running, its next
	// advert arrives long before the callback is due.
	foreseeAhead = 5 * time.Millisecond
	// foreseeEvery is the shortest time between two calls to the Speaker.Foresee callback, because many routers might
	// take over one after the other.
	foreseeEvery = time.Second
)

// Foresee makes Run call fn a few milliseconds before a likely takeover, so that the processes that set up the VIPs can
// warm up. fn receives the expected transition. The takeover does not happen if a master is heard in time. fn must not
// block.
func (s *Speaker) Foresee(fn func(Transition)) {
	s.post(func(_ time.Time, l *loop) { l.foresee = fn })
}

// nextWakeup returns when the loop has to run next, which is when the earliest router timer expires, or foreseeAhead
// before a likely takeover. If a takeover is already that close, it calls the Speaker.Foresee callback. l.timers must
// not be empty.
func (l *loop) nextWakeup(now time.Time) time.Time {
	r := l.timers[0].Item
	if r.Due.Before(r.deadline) { // it's only due to start listening ahead of the firewall; see earlyAt
		return r.Due
	}
	if l.foresee == nil || r.state() != Backup {
		return r.deadline
	}
	if allowed := l.foreseenAt.Add(foreseeEvery); r.deadline.Before(allowed) {
		return r.deadline
	}
	if early := r.deadline.Add(-foreseeAhead); early.After(now) {
		return early
	}

	l.foreseenAt = r.deadline
	l.foresee(Transition{
		Router:         r.cfg.Name,
		From:           Backup,
		To:             Master,
		Reason:         ReasonMasterDown,
		At:             r.deadline,
		Master:         r.source,
		MasterInterval: r.cfg.Interval,
	})
	return r.deadline
}
