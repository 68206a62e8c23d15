// Package tsc measures the frequency of this machine's time stamp counter.
//
// QEMU's emulated processors use the host's counter. On a busy host, a test VM's kernel that measures the frequency
// itself can be wrong by a factor of ten, and then all its clocks are wrong too.
package tsc

import (
	"math"
	"time"
)

const (
	// span is the duration of the measurement.
	span = 40 * time.Millisecond
	// tries is the number of readings at the start and at the end, so that at least one is likely to be uninterrupted.
	tries = 20
)

// KHz returns the frequency in kHz, or false if there is no such counter.
func KHz() (int64, bool) {
	origin := time.Now()
	startCount, startTime := reading(origin)
	time.Sleep(span)
	endCount, endTime := reading(origin)
	if endCount <= startCount || endTime <= startTime {
		return 0, false
	}
	elapsed := endTime - startTime
	hertz := float64(endCount-startCount) / elapsed.Seconds()
	return int64(hertz / 1000), true
}

// reading returns the counter and the time since origin, read as close together as possible.
func reading(origin time.Time) (counter uint64, at time.Duration) {
	best := uint64(math.MaxUint64)
	for range tries {
		before := read()
		now := time.Since(origin)
		after := read()
		if gap := after - before; gap < best {
			best = gap
			counter = before + gap/2
			at = now
		}
	}
	return counter, at
}
