//go:build race

package director

import (
	"flag"
	"runtime"
)

// With several processors, the race detector can crash in tests with synctest (golang/go#78156). It finds races with
// one processor too, because it compares the order of accesses, not their times.
func init() { runtime.GOMAXPROCS(1) }

// The race detector makes a random sequence five times slower, so it gets only some. make test-sequences runs all of
// them.
func init() {
	*sequences = 100
	if err := flag.Set("rapid.checks", "10"); err != nil {
		panic(err)
	}
}
