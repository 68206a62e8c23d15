package timeheap_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/util/timeheap"
)

type item struct{ timeheap.Slot }

func TestTheFirstItemIsTheNextOneDue(t *testing.T) {
	const count = 100
	begin := time.Unix(1, 0)
	random := rand.New(rand.NewPCG(1, 1))
	someTime := func() time.Time {
		return begin.Add(time.Duration(random.IntN(count/2)) * time.Second) // some are the same
	}
	var queue timeheap.Queue[*item]
	var want []*item
	for i := range count {
		want = append(want, &item{timeheap.Slot{Rank: uint64(count - i)}})
		queue.Set(want[i], someTime())
	}
	for _, e := range want[:count/2] {
		queue.Set(e, someTime())
	}
	for _, e := range want[:count/4] {
		queue.Remove(e)
		queue.Remove(e)
	}
	want = want[count/4:]
	slices.SortFunc(want, func(a, b *item) int {
		if !a.Due.Equal(b.Due) {
			return a.Due.Compare(b.Due)
		}
		return int(a.Rank) - int(b.Rank)
	})
	for i, e := range want {
		if len(queue) != len(want)-i || queue[0].Item != e || !queue[0].Due.Equal(e.Due) || !e.Queued() {
			t.Fatalf("item %d: %d items, the first is due at %v with rank %d, want %v with rank %d",
				i, len(queue), queue[0].Due, queue[0].Item.Rank, e.Due, e.Rank)
		}
		queue.Remove(e)
		if e.Queued() {
			t.Fatalf("item %d is still in the queue", i)
		}
	}
}
