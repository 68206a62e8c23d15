package supervisor

import "time"

const (
	// shortLife is how long a process must live so that its death does not delay the next start.
	shortLife = 200 * time.Millisecond
	// freeRestarts is how many short lives in a row are each followed by an immediate restart.
	freeRestarts = 2
	// After these, the delay begins at firstDelay and doubles with each short life, up to longestDelay.
	firstDelay   = 10 * time.Millisecond
	longestDelay = time.Second
	// crashLoop is the number of short lives in a row that make a crash loop. Including the restart delays, these lives
	// take about three seconds at most.
	crashLoop = 10
	// A slow crash loop is a series of slowCrashLoop lives that are each shorter than settledLife. In such a loop, the
	// process works for a moment before each death.
	settledLife   = time.Second
	slowCrashLoop = 100
)

// backoff computes when to restart a process that died.
type backoff struct {
	shortLives     int // the number of lives in a row that were shorter than shortLife
	unsettledLives int // the number of lives in a row that were shorter than settledLife
}

// died records a death after a life of the given length. It returns the delay
// before the next start and whether this is a crash loop.
func (b *backoff) died(life time.Duration) (delay time.Duration, looping bool) {
	b.unsettledLives++
	if life >= settledLife {
		b.unsettledLives = 0
	}
	b.shortLives++
	if life >= shortLife {
		b.shortLives = 0
	}
	if b.shortLives > freeRestarts {
		const maxDoublings = 20 // avoids an overflow
		earlierDelays := b.shortLives - freeRestarts - 1
		doublings := min(earlierDelays, maxDoublings)
		delay = min(firstDelay<<doublings, longestDelay)
	}
	looping = b.shortLives >= crashLoop || b.unsettledLives >= slowCrashLoop
	return delay, looping
}
