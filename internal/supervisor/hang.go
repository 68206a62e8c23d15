package supervisor

import (
	"syscall"
	"time"
)

const (
	// startTimeout is how long a process may take from its start to its first heartbeat, which it
	// sends when it is at work.
	startTimeout = 10 * time.Second
	// lookAgain is the time between two checks of a process whose heartbeat is late. If the whole machine was
	// suspended, all heartbeats are late, but they arrive within this time after it resumes.
	lookAgain = 10 * time.Millisecond
	// busyTimeout is how late a heartbeat may be while the process computes, or waits for a CPU or a
	// disk.
	busyTimeout = 10 * time.Second
	// tracedLook is the time between two checks of a process that a debugger has stopped.
	tracedLook = time.Second
	// seriesCalm is how long a role must run without a hang to end a series of hangs.
	seriesCalm = 10 * time.Second
	// seriesPause is how late a heartbeat must be to count as the second hang of a series. The time doubles with each
	// further hang, until the series has seriesMost hangs.
	seriesPause = 250 * time.Millisecond
	seriesMost  = 6
	// longestLook is the longest time between two checks of the heartbeats.
	longestLook = time.Second
)

// activity is what a process does according to the kernel.
type activity int

const (
	asleep activity = iota // or stopped
	busy                   // a thread computes, or waits for a CPU or a disk
	traced                 // stopped by a debugger
)

// hang detects whether the process of a role hangs. All times are by the clock of the Pulse.
type hang struct {
	again  time.Duration // when to check the process again; 0 if its heartbeat is not late
	still  int           // the number of checks in a row that found the process asleep
	spared time.Duration // before this time the process does not count as hung, because the supervisor was delayed too
	last   time.Duration // when the last hang was detected; 0 for never
	series int           // the number of hangs in a row
}

// checkHang reports whether the process hangs. The argument late is how long its heartbeat has been overdue. The
// function doing returns the activity of the process.
func (h *hang) checkHang(now, late time.Duration, doing func() activity) bool {
	planned := h.again
	switch {
	case late <= 0:
		h.again = 0
		h.still = 0
		return false
	case now < planned:
		return false
	}

	h.again = now + lookAgain
	first := planned == 0
	if first { // the first check was planned for the time when the heartbeat was due
		planned = now - late
		h.still = 0
	}
	// If this check itself is late, the machine was suspended or has no free CPU. The process then gets extra time
	// equal to the delay, because it might have been delayed for longer than the supervisor.
	if delay := now - planned; delay > 2*lookAgain {
		h.spared = now + min(delay, busyTimeout)
		h.still = 0
	}
	if first || now < h.spared {
		return false
	}

	if now-h.last > seriesCalm {
		h.series = 0
	}
	if h.series > 0 {
		tolerated := seriesPause << (h.series - 1)
		if late < tolerated {
			return false
		}
	}

	switch doing() {
	case traced:
		h.again = now + tracedLook
		h.still = 0
		return false
	case busy:
		h.still = 0
		if late < busyTimeout {
			return false
		}
	default:
		// The threads are read one after the other, so one check can miss a thread that wakes another and then sleeps.
		h.still++
		if h.still < 2 {
			return false
		}
	}

	h.again = 0
	h.still = 0
	h.last = now
	h.series = min(h.series+1, seriesMost)
	return true
}

// killHung kills the processes that hang, so that they are restarted like others that die. It returns the time until
// the next check.
func (s *supervisor) killHung() time.Duration {
	if s.pulse == nil {
		return longestLook
	}
	now := s.pulse.clock()
	next := longestLook
	for _, role := range childRoles {
		c := s.children[role]
		due := s.pulse.due(role)
		killed := c.replaced || c.hung
		if c.PID == 0 || killed || due == 0 {
			continue
		}
		doing := func() activity {
			found := activityOf(c.PID)
			if s.pulse.due(role) != due {
				return busy // its heartbeat came in the meantime
			}
			return found
		}
		if c.hang.checkHang(now, now-due, doing) {
			c.hung = true
			silent := s.pulse.silent(role).Round(time.Millisecond)
			s.Log.Error("process hangs: replacing it", "role", role, "pid", c.PID, "silent", silent)
			s.signal(role, syscall.SIGKILL)
			continue
		}
		wait := due - now
		if c.hang.again != 0 {
			wait = c.hang.again - now
		}
		wait = max(wait, time.Millisecond)
		next = min(next, wait)
	}
	return next
}
