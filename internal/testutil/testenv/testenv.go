// Package testenv provides what tests need from their environment: privileges, kernel features
// and network namespaces.
//
// A test skips if a requirement is missing, and names that requirement. The environment variable HALDIR_TEST_REQUIRE
// lists requirements, separated by commas ("root,ipvs"). If one of these is missing, the test fails, so that continuous
// integration cannot pass by skipping.
package testenv

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/util/retry"
)

// Patience is how long a test waits for the kernel, the network or another process, even on a
// slow and busy machine.
const Patience = time.Minute

// Await waits until a condition is met. It fails the test if that takes longer than Patience.
func Await(tb testing.TB, what string, met func() bool) {
	tb.Helper()
	began := time.Now()
	checkBegan := began
	for !met() {
		if time.Since(began) > Patience {
			tb.Fatalf("waited %v for %s", Patience, what)
		}
		pause := retry.PollPause(time.Since(checkBegan), time.Since(began))
		time.Sleep(pause)
		checkBegan = time.Now()
	}
}

// Must fails the test if err is not nil.
func Must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// List returns a whole list from the kernel, even while the list is changing.
func List[T any](tb testing.TB, read func() ([]T, error)) []T {
	tb.Helper()
	list, err := nldump.Whole(context.Background(), read)
	Must(tb, err)
	return list
}

// RequireVariable names the environment variable that turns skips into failures.
const RequireVariable = "HALDIR_TEST_REQUIRE"

// MissingAttribute is the attribute of a test that was skipped for lack of a requirement, which is its value.
const MissingAttribute = "haldir.missing"

// Missing skips the test, or fails it if HALDIR_TEST_REQUIRE lists the given requirement.
func Missing(tb testing.TB, need, reason string) {
	tb.Helper()
	if Required(need) {
		tb.Fatalf("%s is required here (%s=%s): %s", need, RequireVariable, os.Getenv(RequireVariable), reason)
	}
	tb.Attr(MissingAttribute, need)
	tb.Skipf("needs %s: %s", need, reason)
}

// Needs calls Missing if the trial of a requirement has returned an error.
func Needs(tb testing.TB, need string, trial error) {
	tb.Helper()
	if trial != nil {
		Missing(tb, need, trial.Error())
	}
}

// Required reports whether HALDIR_TEST_REQUIRE lists the given requirement.
func Required(need string) bool {
	required := strings.Split(os.Getenv(RequireVariable), ",")
	return slices.Contains(required, need)
}

// Rights returns an error unless this process has root privileges on a whole machine. An ordinary container does not
// give them to its user 0.
func Rights() error { return tryRights() }

// Root skips the test unless it has the privileges that Rights checks for.
func Root(tb testing.TB) {
	tb.Helper()
	Needs(tb, "root", Rights())
}
