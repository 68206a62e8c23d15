package vrrp

import "time"

const (
	// foresight is how long before a likely takeover the callback runs. It is long enough for sleeping processes to
	// warm up, and too short for them to cool down again. If the master is running, its next advert arrives long
	// before the callback is due.
	foresight = 5 * time.Millisecond
	// foreseeEvery is the shortest time between two calls of the callback, because many routers might take over one
	// after the other.
	foreseeEvery = time.Second
)

// Foresee makes Run call fn a few milliseconds before a likely takeover, so that the
// processes that set up the addresses can warm up. The takeover does not happen if a master
// is heard in time. fn must not block.
func (s *Speaker) Foresee(fn func(Transition)) {
	s.post(func(_ time.Time, l *loop) { l.foresee = fn })
}

// next returns when the loop has to run next: for the first timer, or shortly before a
// takeover to call foresee.
func (l *loop) next(now time.Time) time.Time {
	r := l.timers[0].Item
	if r.Due.Before(r.deadline) {
		return r.Due
	}
	if l.foresee == nil || r.state() != Backup {
		return r.deadline
	}
	if allowed := l.foreseen.Add(foreseeEvery); r.deadline.Before(allowed) {
		return r.deadline
	}
	if early := r.deadline.Add(-foresight); early.After(now) {
		return early
	}

	l.foreseen = r.deadline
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
