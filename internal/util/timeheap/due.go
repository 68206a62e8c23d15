// Package timeheap keeps items in the order of the times when they are due.
package timeheap

import (
	"slices"
	"time"
)

// Slot is the place of an item in a Queue. The item embeds it.
type Slot struct {
	Due time.Time // only Queue.Set changes it
	// Rank orders items that are due at the same time. Set it before adding the item to a queue.
	Rank  uint64
	place int // the index in the queue plus one; zero if the item is in no queue
}

func (s *Slot) slot() *Slot { return s }

// Queued reports whether the item is in a queue.
func (s *Slot) Queued() bool { return s.place > 0 }

// Item is a pointer to a value with a Slot.
type Item interface{ slot() *Slot }

// Queue holds items, each with its own Slot. The first element is due next, and the rest are in heap order.
type Queue[T Item] []Element[T]

// Element is an item in a Queue. It has copies of what a comparison needs, because fetching each item is slow in a long
// queue.
type Element[T Item] struct {
	Item T
	Due  time.Time
	rank uint64
	slot *Slot
}

func (e *Element[T]) before(other *Element[T]) bool {
	c := e.Due.Compare(other.Due)
	if c != 0 {
		return c < 0
	}
	return e.rank < other.rank
}

// Set sets when an item is due, and adds it if it is missing.
func (q *Queue[T]) Set(item T, at time.Time) {
	s := item.slot()
	if !s.Queued() {
		*q = append(*q, Element[T]{})
		s.place = len(*q)
	}
	s.Due = at
	hole := s.place - 1
	q.fill(hole, Element[T]{Item: item, Due: at, rank: s.Rank, slot: s})
}

// Remove removes an item, if it is there.
func (q *Queue[T]) Remove(item T) {
	s := item.slot()
	if !s.Queued() {
		return
	}
	hole := s.place - 1
	length := len(*q)
	last := (*q)[length-1]
	*q = slices.Delete(*q, length-1, length)
	s.place = 0
	if hole < len(*q) { // otherwise the item was the last element
		q.fill(hole, last)
	}
}

// fill moves the free index hole up or down until the element belongs there, and stores it. A backup does this for each
// advert, so it avoids the swaps and the interface of container/heap.
func (q Queue[T]) fill(hole int, e Element[T]) {
	// Move up while the element is due before the parent.
	for hole > 0 {
		parent := (hole - 1) / 2
		if !e.before(&q[parent]) {
			break
		}
		q.put(hole, &q[parent])
		hole = parent
	}
	// Move down while the earlier of the two children is due before the element.
	for {
		left := 2*hole + 1
		right := left + 1
		if left >= len(q) {
			break
		}
		child := left
		if right < len(q) && q[right].before(&q[left]) {
			child = right
		}
		if !q[child].before(&e) {
			break
		}
		q.put(hole, &q[child])
		hole = child
	}
	q.put(hole, &e)
}

func (q Queue[T]) put(i int, e *Element[T]) {
	q[i] = *e
	e.slot.place = i + 1
}
