package main

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/lab/guest"
)

// slowInGuest lists the packages that take longest in a test VM. They begin first, so that the test VMs end together.
var slowInGuest = []string{
	"test/stories", "internal/doctor", "test/e2e", "ipvsctl/ipvsnl", "test/routed", "vrrp/vrrpsock",
}

// queue has the steps that no test VM has taken yet.
type queue <-chan guest.Step

func newQueue(steps []guest.Step) queue {
	rank := func(s guest.Step) int {
		if i := slices.Index(slowInGuest, short(s.Name)); i >= 0 {
			return i
		}
		return len(slowInGuest)
	}
	byRank := func(a, b guest.Step) int { return rank(a) - rank(b) }
	q := make(chan guest.Step, len(steps))
	for _, step := range slices.SortedStableFunc(slices.Values(steps), byRank) {
		q <- step
	}
	close(q)
	return q
}

// take is a sequence that removes its steps from the queue.
func (q queue) take(yield func(guest.Step) bool) {
	for step := range q {
		if !yield(step) {
			return
		}
	}
}
