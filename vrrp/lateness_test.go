package vrrp

import (
	"slices"
	"testing"
	"time"
)

func TestLatenessIsCountedInItsBucket(t *testing.T) {
	if !slices.IsSorted(LatenessBounds()) {
		t.Fatalf("bounds %v", LatenessBounds())
	}
	tests := map[time.Duration]int{
		0:                        0,
		100 * time.Microsecond:   0,
		100*time.Microsecond + 1: 1,
		time.Millisecond:         3,
		time.Second:              12,
		time.Second + 1:          13,
		time.Hour:                13,
	}
	for late, want := range tests {
		var l Lateness
		l.add(late)
		if l.Buckets[want] != 1 || l.Count() != 1 {
			t.Errorf("%v: %+v, want it in bucket %d", late, l, want)
		}
		if l.Sum != late || l.Max != late || l.Last != late {
			t.Errorf("%v: %+v, want it as the sum, the maximum and the last value", late, l)
		}
	}
	var l Lateness
	l.add(3 * time.Second)
	l.add(time.Millisecond)
	if l.Max != 3*time.Second || l.Last != time.Millisecond {
		t.Errorf("maximum %v, last %v, want 3s and 1ms", l.Max, l.Last)
	}
	if l.Count() != 2 || l.Sum != 3001*time.Millisecond {
		t.Errorf("%d adverts with the sum %v, want 2 with 3.001s", l.Count(), l.Sum)
	}
}
