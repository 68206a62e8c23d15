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
		seconds := random.IntN(count / 2) // some are the same
		return begin.Add(time.Duration(seconds) * time.Second)
	}
	var queue timeheap.Queue[*item]
	var want []*item
	for i := range count {
		slot := timeheap.Slot{Rank: uint64(count - i)}
		want = append(want, &item{slot})
		queue.Set(want[i], someTime())
	}
	for _, e := range want[:count/2] {
		queue.Set(e, someTime())
	}
	for _, e := range want[:count/4] {
		queue.Remove(e)
		queue.Remove(e) // the second call must do nothing
	}
	want = want[count/4:]
	slices.SortFunc(want, func(a, b *item) int {
		if !a.Due.Equal(b.Due) {
			return a.Due.Compare(b.Due)
		}
		return int(a.Rank) - int(b.Rank)
	})
	for i, e := range want {
		if left := len(want) - i; len(queue) != left {
			t.Fatalf("item %d: the queue has %d items, want %d", i, len(queue), left)
		}
		first := queue[0]
		if first.Item != e || !first.Due.Equal(e.Due) {
			t.Fatalf("item %d: the first is due at %v with rank %d, want %v with rank %d",
				i, first.Due, first.Item.Rank, e.Due, e.Rank)
		}
		if !e.Queued() {
			t.Fatalf("item %d does not count as queued", i)
		}
		queue.Remove(e)
		if e.Queued() {
			t.Fatalf("item %d is still in the queue", i)
		}
	}
}
