package main

import "context"

// beginLint starts make lint in the background, unless only some packages are being tested. The linters mostly
// compute and the tests mostly wait, so the linters run at the lowest priority and use the CPU time that's left.
func (r *runner) beginLint(ctx context.Context) (finish func()) {
	if len(r.packages) > 0 {
		return func() {}
	}
	result := passed
	r.linting.Go(func() {
		if err := r.runTool(ctx, "nice", "-n", "19", "make", "lint"); err != nil {
			result = failed
		}
	})
	return func() {
		r.linting.Wait()
		r.found[name{pkg: "lint"}] = result
	}
}
