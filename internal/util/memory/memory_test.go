package memory

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/util/alarm"
)

func TestWhenTrimmingIsWorthIt(t *testing.T) {
	const mb = 1 << 20
	for _, c := range []struct {
		name                 string
		trimmed, before, now heap
		want                 bool
	}{
		{"after a load", heap{live: 40 * mb}, heap{allocated: 900 * mb},
			heap{held: 100 * mb, live: 80 * mb, allocated: 901 * mb}, true},
		{"during a load", heap{live: 40 * mb}, heap{allocated: 800 * mb},
			heap{held: 100 * mb, live: 80 * mb, allocated: 901 * mb}, false},
		{"little garbage in a large heap", heap{live: 40 * mb}, heap{}, heap{held: 45 * mb, live: 40 * mb}, false},
		{"a heap that has shrunk", heap{live: 40 * mb}, heap{}, heap{held: 40 * mb, live: 5 * mb}, true},
		{"free memory that cannot be returned", heap{held: 4 * mb, live: mb}, heap{}, heap{held: 4 * mb, live: mb}, false},
		{"a tiny heap", heap{}, heap{}, heap{held: mb / 2}, false},
	} {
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
		time.Sleep(3 * checkInterval)
		synctest.Wait()
		if held := readHeap().held; held > size/4 {
			t.Errorf("the heap still holds %d bytes", held)
		}
	})
}
