package vrrp

import "time"

// Follow makes Run call the function able before a backup takes over. The result false means that the addresses would
// not be set up, so the router stays backup for as long as able returns false. A master stays master in any case. The
// function must not block.
func (s *Speaker) Follow(able func() bool) {
	s.post(func(_ time.Time, l *loop) { l.canTakeOver = able })
}

// Call makes Run call fn, and returns at once.
func (s *Speaker) Call(fn func()) {
	s.post(func(time.Time, *loop) { fn() })
}

// Heartbeat makes Run call fn whenever it has handled something, and at least once in each interval. So the calls
// show that Run works, and most of them need no wake-up of their own. fn must not block.
func (s *Speaker) Heartbeat(interval time.Duration, fn func()) {
	s.post(func(_ time.Time, l *loop) {
		l.heartbeatEvery = interval
		l.heartbeat = fn
	})
}

// takeoverBlocked reports whether backups must not take over, and logs each time that the answer changes.
func (l *loop) takeoverBlocked() bool {
	blocked := l.canTakeOver != nil && !l.canTakeOver()
	if blocked != l.takeoverWasBlocked {
		l.takeoverWasBlocked = blocked
		if blocked {
			l.log.Warn("not taking over: the director process does not respond, so the addresses would be missing")
		} else {
			l.log.Info("taking over again: the director process responds")
		}
	}
	return blocked
}
