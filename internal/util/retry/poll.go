package retry

import "time"

// PollPause returns the pause after a look at a condition that is not met yet. It grows with the time that the look
// took, so that looking leaves the processor to what is awaited. It stays a small part of the time waited so far, so
// that a short wait stays short.
func PollPause(took, waited time.Duration) time.Duration {
	const shortest, longest = 2 * time.Millisecond, 500 * time.Millisecond
	return max(shortest, min(9*took, waited/4, longest))
}
