package testenv

import (
	"flag"
	"testing"
)

// LongAttribute is the attribute of a test that was skipped or abridged because it is long.
const LongAttribute = "haldir.long"

// Long marks a long test. It runs only if -run selects it and -short is not set, as in make test-all. Together, the
// long tests of a package may take longer than the default timeout of go test.
func Long(tb testing.TB) {
	tb.Helper()
	if Abridged(tb) {
		tb.Skip("takes long: runs with -run, and without -short")
	}
}

// Abridged reports whether a test is to leave out its long parts, by the rule of Long. Use it instead of testing.Short,
// so that make test-all knows that the test has more.
func Abridged(tb testing.TB) bool {
	selected := flag.Lookup("test.run").Value.String() != ""
	if selected && !testing.Short() {
		return false
	}
	tb.Attr(LongAttribute, "true")
	return true
}
