// Package timeheap keeps items in the order of the times when they are due.
package timeheap

import (
	"container/heap"
	"slices"
	"time"
)

// Slot is the place of an item in a Queue. The item embeds it.
type Slot struct {
	Due time.Time // only Queue.Set changes it
	// Rank orders items that are due at the same time. Set it before adding the item to a queue.
	Rank  uint64
	place int // the index in the queue, plus one
}

func (s *Slot) slot() *Slot { return s }

// Queued reports whether the item is in a queue.
func (s *Slot) Queued() bool { return s.place > 0 }

// Item is a pointer to a value with a Slot.
type Item interface{ slot() *Slot }

// Queue holds items, each with its own Slot. The first element is due next, and the rest are in heap order.
type Queue[T Item] []Element[T]

// Element is an item in a Queue.
type Element[T Item] struct {
	Item T
	Due  time.Time // a copy, because fetching each item for a comparison is slow in a long queue
	slot *Slot
}

// Set sets when an item is due, and adds it if it is missing.
func (q *Queue[T]) Set(item T, at time.Time) {
	o, s := (*order[T])(q), item.slot()
	if !s.Queued() {
		o.Push(item)
	}
	s.Due, (*o)[s.place-1].Due = at, at
	heap.Fix(o, s.place-1)
}

// Remove removes an item, if it is there.
func (q *Queue[T]) Remove(item T) {
	if s := item.slot(); s.Queued() {
		heap.Remove((*order[T])(q), s.place-1)
	}
}

// order implements heap.Interface.
type order[T Item] []Element[T]

func (o order[T]) Len() int { return len(o) }

func (o order[T]) Less(i, j int) bool {
	c := o[i].Due.Compare(o[j].Due)
	return c < 0 || c == 0 && o[i].slot.Rank < o[j].slot.Rank
}

func (o order[T]) Swap(i, j int) {
	o[i], o[j] = o[j], o[i]
	o[i].slot.place, o[j].slot.place = i+1, j+1
}

func (o *order[T]) Push(x any) {
	item := x.(T)
	*o = append(*o, Element[T]{Item: item, slot: item.slot()})
	item.slot().place = len(*o)
}

func (o *order[T]) Pop() any {
	last := (*o)[len(*o)-1]
	*o = slices.Delete(*o, len(*o)-1, len(*o))
	last.slot.place = 0
	return last.Item
}
