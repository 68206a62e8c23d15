//go:build race

package director

import "flag"

// The race detector makes a random sequence five times slower, so it gets only some. make test-sequences runs all of
// them.
func init() {
	*sequences = 40
	if err := flag.Set("rapid.checks", "10"); err != nil {
		panic(err)
	}
}
