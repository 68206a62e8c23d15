package main

import (
	"context"
	"sync"
)

// chore is a check of make test-all that is no Go test. Its value is its target in the Makefile.
type chore string

const (
	lint         chore = "lint-all"
	testPackages chore = "test-packages"
)

// chores are the chores that run beside the tests.
type chores struct {
	running sync.WaitGroup
	results sync.Map // from a chore to its outcome
}

// begin starts a chore, if all packages are tested with all their tests. Chores mostly compile. They get only the
// processor time that the tests leave.
func (r *runner) begin(ctx context.Context, c chore) {
	if r.all && len(r.packages) == 0 {
		r.chores.running.Go(func() {
			result := passed
			if r.tool(ctx, "nice", "-n", "19", "make", string(c)) != nil {
				result = failed
			}
			r.chores.results.Store(c, result)
		})
	}
}

// finishChores waits for the chores, and records their results. The test of the packages runs haldir, so it is
// repeated like other tests.
func (r *runner) finishChores(ctx context.Context) {
	r.chores.running.Wait()
	for key, value := range r.chores.results.Range {
		c, result := key.(chore), value.(outcome)
		if c == testPackages && result == failed && ctx.Err() == nil {
			r.heading("Once more, alone: " + string(c))
			if r.tool(ctx, "make", string(c)) == nil {
				result = flaky
			}
		}
		r.found[name{pkg: string(c)}] = result
	}
}
