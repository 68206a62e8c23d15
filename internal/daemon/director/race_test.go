//go:build race

package director

import "runtime"

// With several processors, the race detector can crash in tests with synctest (golang/go#78156). It finds races with one
// processor too, because it compares the order of accesses, not their times.
func init() { runtime.GOMAXPROCS(1) }

// The race detector makes a sequence five times slower.
func init() { manySequences = 100 }
