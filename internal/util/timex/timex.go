// Package timex compares deadlines and other times that may be unset.
package timex

import "time"

// Earlier returns the earlier of two times. It ignores one that is zero.
func Earlier(a, b time.Time) time.Time {
	if a.IsZero() {
		return b
	}
	if !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// Later returns the later of two times. It ignores one that is zero.
func Later(a, b time.Time) time.Time {
	if a.Before(b) {
		return b
	}
	return a
}

// Reached reports whether a deadline has come. A zero deadline never comes.
func Reached(deadline, now time.Time) bool { return !deadline.IsZero() && !now.Before(deadline) }
