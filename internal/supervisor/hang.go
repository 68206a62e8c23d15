package supervisor

import (
	"syscall"
	"time"
)

const (
	// startTimeout is how long a process may take from its start to its first heartbeat, which it
	// sends when it is at work.
	startTimeout = 10 * time.Second
	// recheckInterval is the time between two checks of a process whose heartbeat is late. If the whole machine was
	// suspended, all heartbeats are late, but they arrive within this time after it resumes.
	recheckInterval = 10 * time.Millisecond
	// busyTimeout is how late a heartbeat may be while the process computes, or waits for a CPU or a
	// disk.
	busyTimeout = 10 * time.Second
	// tracedInterval is the time between two checks of a process that a debugger has stopped.
	tracedInterval = time.Second
	// seriesResetAfter is how long a role must run without a hang to end a series of hangs.
	seriesResetAfter = 10 * time.Second
	// seriesTolerance is how late a heartbeat must be to count as the second hang of a series. The time doubles with
	// each further hang, until the series has maxSeries hangs.
	seriesTolerance = 250 * time.Millisecond
	maxSeries       = 6
	// maxCheckInterval is the longest time between two checks of the heartbeats.
	maxCheckInterval = time.Second
)

// activity is what a process does according to the kernel.
type activity int

const (
	asleep activity = iota // all threads sleep, or a signal has stopped them
	busy                   // a thread computes, or waits for a CPU or a disk
	traced                 // stopped by a debugger
)

// hangDetector detects whether the process of a role hangs. All times are by the clock of the Pulse.
type hangDetector struct {
	nextCheck    time.Duration // when to check the process again; 0 if its heartbeat is not late
	asleepChecks int           // the number of checks in a row that found the process asleep
	graceUntil   time.Duration // until then the process does not count as hung, as the supervisor was delayed too
	lastHang     time.Duration // when the last hang was detected; 0 if there was none
	series       int           // the number of hangs in a row
}

// checkHang reports whether the process hangs. The argument late is how long its heartbeat has been overdue. The
// function readActivity returns the activity of the process.
func (h *hangDetector) checkHang(now, late time.Duration, readActivity func() activity) bool {
	planned := h.nextCheck
	switch {
	case late <= 0:
		h.nextCheck = 0
		h.asleepChecks = 0
		return false
	case now < planned:
		return false
	}

	h.nextCheck = now + recheckInterval
	first := planned == 0
	if first { // the first check was planned for the time when the heartbeat was due
		planned = now - late
		h.asleepChecks = 0
	}
	// If this check itself is late, the machine was suspended or has no free CPU. The process then gets extra time
	// equal to the delay, because it might have been delayed for longer than the supervisor.
	delay := now - planned
	if delay > 2*recheckInterval {
		h.graceUntil = now + min(delay, busyTimeout)
		h.asleepChecks = 0
	}
	if first || now < h.graceUntil {
		return false
	}

	if now-h.lastHang > seriesResetAfter {
		h.series = 0
	}
	if h.series > 0 {
		tolerated := seriesTolerance << (h.series - 1)
		if late < tolerated {
			return false
		}
	}

	switch readActivity() {
	case traced:
		h.nextCheck = now + tracedInterval
		h.asleepChecks = 0
		return false
	case busy:
		h.asleepChecks = 0
		if late < busyTimeout {
			return false
		}
	default:
		// The threads are read one after the other, so one check can miss a thread that wakes another and then sleeps.
		h.asleepChecks++
		if h.asleepChecks < 2 {
			return false
		}
	}

	h.nextCheck = 0
	h.asleepChecks = 0
	h.lastHang = now
	h.series = min(h.series+1, maxSeries)
	return true
}

// killHung kills the processes that hang, so that they are restarted like others that die. It returns the time until
// the next check.
func (s *supervisor) killHung() time.Duration {
	if s.pulse == nil {
		return maxCheckInterval
	}
	now := s.pulse.clock()
	next := maxCheckInterval
	for _, role := range childRoles {
		c := s.children[role]
		due := s.pulse.due(role)
		killed := c.replaced || c.hung
		if c.PID == 0 || killed || due == 0 {
			continue
		}
		readActivity := func() activity {
			found := activityOf(c.PID)
			if s.pulse.due(role) != due {
				return busy // its heartbeat came in the meantime
			}
			return found
		}
		late := now - due
		hangs := c.hang.checkHang(now, late, readActivity)
		if hangs {
			c.hung = true
			silent := s.pulse.sinceBeat(role).Round(time.Millisecond)
			s.Log.Error("process hangs: replacing it", "role", role, "pid", c.PID, "silent", silent)
			s.signal(role, syscall.SIGKILL)
			continue
		}
		wait := due - now
		if c.hang.nextCheck != 0 {
			wait = c.hang.nextCheck - now
		}
		wait = max(wait, time.Millisecond)
		next = min(next, wait)
	}
	return next
}
