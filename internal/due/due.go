// Package due keeps items in the order of the times when they are due.
package due

import (
	"cmp"
	"container/heap"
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

// Queue holds items, each with its own Slot. The first item is due next, and the rest are in heap order.
type Queue[T Item] []T

// Set sets when an item is due, and adds it if it is missing.
func (q *Queue[T]) Set(item T, at time.Time) {
	s := item.slot()
	moved := !at.Equal(s.Due)
	s.Due = at
	switch {
	case !s.Queued():
		heap.Push((*order[T])(q), item)
	case moved:
		heap.Fix((*order[T])(q), s.place-1)
	}
}

// Remove removes an item, if it is there.
func (q *Queue[T]) Remove(item T) {
	if s := item.slot(); s.Queued() {
		heap.Remove((*order[T])(q), s.place-1)
	}
}

// order implements heap.Interface.
type order[T Item] []T

func (o order[T]) Len() int { return len(o) }

func (o order[T]) Less(i, j int) bool {
	a, b := o[i].slot(), o[j].slot()
	return cmp.Or(a.Due.Compare(b.Due), cmp.Compare(a.Rank, b.Rank)) < 0
}

func (o order[T]) Swap(i, j int) {
	o[i], o[j] = o[j], o[i]
	o[i].slot().place, o[j].slot().place = i+1, j+1
}

func (o *order[T]) Push(x any) {
	*o = append(*o, x.(T))
	x.(T).slot().place = len(*o)
}

func (o *order[T]) Pop() any {
	last := len(*o) - 1
	item := (*o)[last]
	clear((*o)[last:])
	*o = (*o)[:last]
	item.slot().place = 0
	return item
}
