package memory

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/haldir-lb/haldir/internal/linux/alarm"
)

func TestWhenTrimmingIsWorthIt(t *testing.T) {
	const mb = 1 << 20
	tests := []struct {
		name                 string
		trimmed, before, now heap
		want                 bool
	}{
		{
			name:    "after a load",
			trimmed: heap{live: 40 * mb},
			before:  heap{allocated: 900 * mb},
			now:     heap{held: 100 * mb, live: 80 * mb, allocated: 901 * mb},
			want:    true,
		},
		{
			name:    "during a load",
			trimmed: heap{live: 40 * mb},
			before:  heap{allocated: 800 * mb},
			now:     heap{held: 100 * mb, live: 80 * mb, allocated: 901 * mb},
			want:    false,
		},
		{
			name:    "little garbage in a large heap",
			trimmed: heap{live: 40 * mb},
			before:  heap{},
			now:     heap{held: 45 * mb, live: 40 * mb},
			want:    false,
		},
		{
			name:    "a heap that has shrunk",
			trimmed: heap{live: 40 * mb},
			before:  heap{},
			now:     heap{held: 40 * mb, live: 5 * mb},
			want:    true,
		},
		{
			name:    "free memory that cannot be returned",
			trimmed: heap{held: 4 * mb, live: mb},
			before:  heap{},
			now:     heap{held: 4 * mb, live: mb},
			want:    false,
		},
		{
			name:    "a tiny heap",
			trimmed: heap{},
			before:  heap{},
			now:     heap{held: mb / 2},
			want:    false,
		},
	}
	for _, c := range tests {
		if got := worthTrimming(c.trimmed, c.before, c.now); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestTrimReturnsTheGarbageOfALoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 64 << 20
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go Trim(ctx, alarm.Runtime())
		load := make([]byte, size)
		if held := readHeap().held; held < size {
			t.Fatalf("the heap holds %d bytes during the load, want at least %d", held, size)
		}
		runtime.KeepAlive(load)
		synctest.Sleep(3 * checkInterval)
		if held := readHeap().held; held > size/4 {
			t.Errorf("the heap still holds %d bytes", held)
		}
	})
}
