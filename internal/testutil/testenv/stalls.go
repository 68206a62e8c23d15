package testenv

import (
	"iter"
	"sync"
	"time"
)

// Stalls records the periods in which the machine was too busy to run a thread that was due. A test that measures how
// long other processes take should not blame them for these periods.
type Stalls struct {
	mu  sync.Mutex
	all []stall // in order
}

type stall struct{ from, to time.Time }

// Add records a stall.
func (s *Stalls) Add(from, to time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, stall{from: from, to: to})
}

// All returns the beginning and the end of each stall so far.
func (s *Stalls) All() iter.Seq2[time.Time, time.Time] {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.all
	return func(yield func(from, to time.Time) bool) {
		for _, one := range all {
			if !yield(one.from, one.to) {
				return
			}
		}
	}
}

// Lengths returns how long each stall has lasted.
func (s *Stalls) Lengths() (lengths []time.Duration) {
	for from, to := range s.All() {
		lengths = append(lengths, to.Sub(from))
	}
	return lengths
}

// Within returns how long the machine stalled between two times.
func (s *Stalls) Within(from, to time.Time) (sum time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.all {
		start, end := one.from, one.to
		if start.Before(from) {
			start = from
		}
		if end.After(to) {
			end = to
		}
		overlap := end.Sub(start) // negative if the periods are disjoint
		if overlap > 0 {
			sum += overlap
		}
	}
	return sum
}
