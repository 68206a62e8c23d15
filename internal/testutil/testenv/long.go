package testenv

import "testing"

// LongAttribute is the test attribute that Long sets when it skips a test.
const LongAttribute = "haldir.long"

// Long marks a long test, which only make test-all runs. It skips the test with -short.
func Long(tb testing.TB) {
	tb.Helper()
	if testing.Short() {
		tb.Attr(LongAttribute, "true")
		tb.Skip("takes long: runs without -short")
	}
}
