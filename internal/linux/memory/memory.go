// Package memory returns unused memory to the kernel. By itself, the Go runtime keeps up to twice the live heap, and at
// least 4 MB. That suits a program that allocates all the time, but not a daemon that is idle for months after a load.
package memory

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/alarm"
)

const (
	// checkInterval is the time between two readings of the heap.
	checkInterval = 3 * time.Second
	// minSpare is the least amount of memory that is worth a collection.
	minSpare = 1 << 20
)

// heap is a reading of the heap, in bytes.
type heap struct {
	held      uint64 // objects, dead or alive, and free memory that the kernel has not got back
	live      uint64 // the objects that were alive at the last collection
	allocated uint64 // the sum of all allocations since the process started
}

func readHeap() heap {
	samples := []metrics.Sample{
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/heap/allocs:bytes"},
	}
	metrics.Read(samples)
	objects := samples[0].Value.Uint64()
	free := samples[1].Value.Uint64()
	live := samples[2].Value.Uint64()
	allocated := samples[3].Value.Uint64()
	return heap{held: objects + free, live: live, allocated: allocated}
}

// worthTrimming reports whether the heap has grown by a quarter since it was trimmed, and the work that made it grow
// has ended. A busy process would need the memory again at once. The arguments are the reading after the last trim, the
// previous reading, and the current one.
func worthTrimming(trimmed, before, now heap) bool {
	// The last trim could not return this memory, for example parts of large pages.
	unreturnable := excess(trimmed.held, trimmed.live)
	needed := min(now.live, trimmed.live) + unreturnable
	spare := excess(now.held, needed)
	grown := spare >= max(minSpare, trimmed.live/4)
	allocatedLately := now.allocated - before.allocated
	idle := allocatedLately <= spare/8
	return grown && idle
}

// excess returns by how much a exceeds b, or zero if it does not.
func excess(a, b uint64) uint64 {
	if a < b {
		return 0
	}
	return a - b
}

// Trim returns unused memory after each burst of work, until ctx ends. It then stops the timer.
func Trim(ctx context.Context, timer alarm.Timer) {
	defer timer.Stop()
	var trimmed, before heap
	for {
		if err := alarm.Sleep(ctx, timer, checkInterval); err != nil {
			return
		}
		now := readHeap()
		if worthTrimming(trimmed, before, now) {
			runtime.GC() // a sync.Pool keeps its buffers through one collection
			debug.FreeOSMemory()
			now = readHeap()
			trimmed = now
		}
		before = now
	}
}

// SmallPages returns the environment variable that keeps the heap of a new Go process out of transparent huge pages.
// Debian and RHEL enable those, and they double the private memory of an idle node. Settings in the GODEBUG of this
// process take precedence.
func SmallPages() string {
	variable := "GODEBUG=disablethp=1," + os.Getenv("GODEBUG")
	return strings.TrimSuffix(variable, ",") // GODEBUG may be empty
}
