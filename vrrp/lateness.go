package vrrp

import (
	"slices"
	"time"
)

// latenessBounds are the upper bounds of the buckets in the Lateness histogram.
var latenessBounds = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond, time.Second,
}

// LatenessBounds returns the upper bounds of the buckets of Lateness, in ascending order. Do
// not modify the slice.
func LatenessBounds() []time.Duration { return latenessBounds[:] }

// Lateness is a histogram of how long after their due time adverts were sent, across all of a Speaker's routers. Sum,
// Max and Last are the total, longest and most recent delay.
type Lateness struct {
	// Buckets counts adverts by delay. Bucket i counts the delays that are above bound i-1 and at most bound i. The
	// last bucket counts the delays above all bounds.
	Buckets [len(latenessBounds) + 1]uint64 `json:"buckets"`
	Sum     time.Duration                   `json:"sum"`
	Max     time.Duration                   `json:"max"`
	Last    time.Duration                   `json:"last"`
}

// add counts one advert that was sent with the given delay.
func (l *Lateness) add(late time.Duration) {
	i, _ := slices.BinarySearch(latenessBounds[:], late)
	l.Buckets[i]++
	l.Sum += late
	l.Last = late
	l.Max = max(l.Max, late)
}

// Count returns the number of adverts in all buckets.
func (l *Lateness) Count() uint64 {
	n := uint64(0)
	for _, b := range l.Buckets {
		n += b
	}
	return n
}
