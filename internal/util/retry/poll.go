package retry

import "time"

// PollPause returns the pause after a check of a condition that is not met yet. The pause grows with the time that the
// check took, so that polling leaves the processor to the awaited work. It stays a small part of the time waited so
// far, so that a short wait stays short.
func PollPause(took, waited time.Duration) time.Duration {
	const shortest, longest = 2 * time.Millisecond, 500 * time.Millisecond
	// After a pause of nine times its duration, a check has used a tenth of the time.
	pause := min(9*took, waited/4, longest)
	return max(pause, shortest)
}
