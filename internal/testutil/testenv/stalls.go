package testenv

import (
	"context"
	"iter"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// Stalls records the periods in which the machine was too busy to run a thread that was due. A test that measures how
// long other processes take should not blame them for these periods.
type Stalls struct {
	mu  sync.Mutex
	all []stall // in order
}

type stall struct{ from, to time.Time }

// shortestStall is the shortest delay that counts as a stall.
const shortestStall = 3 * time.Millisecond

// Watch measures the stalls until the end of the test.
func (s *Stalls) Watch(tb testing.TB) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for {
			due := time.Now().Add(shortestStall)
			if err := syncx.Sleep(ctx, shortestStall); err != nil {
				return
			}
			now := time.Now()
			late := now.Sub(due)
			if late > shortestStall {
				s.Add(due, now)
			}
		}
	})
	tb.Cleanup(func() {
		cancel()
		running.Wait()
	})
}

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
