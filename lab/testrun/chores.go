package main

import (
	"context"
	"sync"
)

// chore is a check of make test-all that has a target of its own in the Makefile. Its value is that target.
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

// beginChores starts chores, one after the other, if all packages are tested with all their tests. Chores mostly
// compute, so they run beside tests that mostly wait, and get only the processor time that those leave.
func (r *runner) beginChores(ctx context.Context, chores ...chore) {
	testsEverything := r.all && len(r.packages) == 0
	if !testsEverything {
		return
	}
	r.chores.running.Go(func() {
		for _, c := range chores {
			result := passed
			if err := r.runTool(ctx, "nice", "-n", "19", "make", string(c)); err != nil {
				result = failed
			}
			r.chores.results.Store(c, result)
		}
	})
}

// finishChores waits for the chores, and records their results. The test of the packages runs haldir, so it is
// repeated like other tests.
func (r *runner) finishChores(ctx context.Context) {
	r.chores.running.Wait()
	for key, value := range r.chores.results.Range {
		c := key.(chore)
		result := value.(outcome)
		repeat := c == testPackages && result == failed
		if repeat && ctx.Err() == nil {
			r.heading("Once more, alone: " + string(c))
			if err := r.runTool(ctx, "make", string(c)); err == nil {
				result = flaky
			}
		}
		r.found[name{pkg: string(c)}] = result
	}
}
