package testenv

import (
	"flag"
	"os"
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

// SkipSimulationsVariable is the environment variable that makes Simulation skip. make test-all sets it while it uses
// the race detector.
const SkipSimulationsVariable = "HALDIR_TEST_SKIP_SIMULATIONS"

// Simulation marks a test that plays so much simulated time that the race detector makes it too slow for CI. Only
// make test-races runs it with the race detector.
func Simulation(tb testing.TB) {
	tb.Helper()
	if os.Getenv(SkipSimulationsVariable) != "" {
		tb.Attr(LongAttribute, "true")
		tb.Skip("a long simulation: runs afterward, without the race detector")
	}
}
