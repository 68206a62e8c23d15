// Command testrun implements make test and, with -all, the rest of make test-all. It installs the tools and tests every
// package on this kernel. Tests that need a feature of the kernel, or that skip, run again in a test VM. In an ordinary
// container, those are all tests that need root. Tests that can run nowhere are skipped. make test-all also runs make
// lint. See docs/development/testing.md.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"
	"gotest.tools/gotestsum/testjson"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func main() {
	if status, ok := guest.Dispatch(); ok {
		os.Exit(status)
	}
	all := flag.Bool("all", false, "run the long tests too, and the others on more kernels")
	kernel := flag.String("kernel", guest.DefaultKernel, "`series` of the guest's kernel")
	more := flag.String("more-kernels", "6.12,5.10", "`series` of the other kernels, the oldest last")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: testrun [flags] [PACKAGE...]: tests these packages, or all")
		flag.PrintDefaults()
	}
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	r := newRunner(os.Stdout)
	r.all = *all
	r.strict = *all || os.Getenv(testenv.RequireVariable) != ""
	r.packages = flag.Args()
	r.lacks.rights = testenv.Rights()
	go r.breakSilence(ctx)
	kernels := []string{*kernel}
	if *all {
		kernels = append(kernels, strings.Split(*more, ",")...)
	}
	err := r.run(ctx, kernels)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "testrun:", err)
		os.Exit(1)
	}
	if r.found.failures() > 0 {
		os.Exit(1)
	}
}

// run runs the tests on this machine's kernel and in test VMs with the given kernels. It returns an error if the tests
// could not run. Failed tests are in r.found.
func (r *runner) run(ctx context.Context, kernels []string) error {
	if err := r.checkRights(); err != nil {
		return err
	}
	r.heading("Tools and build")
	if err := r.prepare(ctx); err != nil {
		return err
	}
	stage := r.runShort
	if r.all {
		stage = r.runRest
	}
	if err := stage(ctx, kernels); err != nil {
		return err
	}
	r.printSummary()
	return nil
}

// runShort runs the short tests, which are those of make test.
func (r *runner) runShort(ctx context.Context, kernels []string) error {
	if err := os.RemoveAll(doneFile); err != nil {
		return err
	}
	r.heading("Tests on this machine's kernel")
	forGuests, err := r.onThisKernel(ctx, kernels)
	if err != nil || len(forGuests) == 0 {
		return err
	}
	short := inGuest{kernel: kernels[0], short: true, guests: parallelGuests}
	r.heading(fmt.Sprintf("%d of the tests in emulated guests, on Linux %s", len(forGuests), short.kernel))
	e, err := r.runAndRecord(ctx, short, forGuests)
	if err != nil {
		return err
	}
	if err := r.refuseLackingTests(); err != nil {
		return err
	}
	return writeDone(doneFile, passedInFull(e))
}

// runRest runs what make test-all adds to make test.
func (r *runner) runRest(ctx context.Context, kernels []string) error {
	done, err := takeDone(doneFile)
	if err != nil {
		return err
	}
	r.heading("Lint, and the tests on this machine's kernel with the race detector")
	finishLint := r.beginLint(ctx)
	forGuests, err := r.onThisKernel(ctx, kernels)
	finishLint() // the test VMs would leave it no CPU time
	if err != nil || len(forGuests) == 0 {
		return err
	}
	return r.runInGuests(ctx, kernels, forGuests, done)
}

// onThisKernel runs the tests on this machine's kernel, while it fetches the kernels for the test VMs. It returns the
// tests for the test VMs, or none if this machine can't run one.
func (r *runner) onThisKernel(ctx context.Context, kernels []string) (forGuests []name, err error) {
	var preparing errgroup.Group
	preparing.Go(func() error { return r.prepareGuests(ctx, kernels) })
	e, err := r.runAndRecord(ctx, here{short: !r.all, race: r.all}, nil)
	if err != nil {
		return nil, err
	}
	if r.all && len(r.long) > 0 {
		simulations := slices.Compact(slices.SortedFunc(slices.Values(r.long), compare))
		r.heading("Long simulations, without the race detector")
		if _, err := r.runAndRecord(ctx, here{}, simulations); err != nil {
			return nil, err
		}
	}
	forGuests = guestTests(e)
	if len(forGuests) == 0 {
		return nil, nil
	}
	if err := preparing.Wait(); err != nil {
		return nil, cmp.Or(ctx.Err(), r.continueWithoutGuest(err))
	}
	return forGuests, nil
}

// place runs tests on a kernel.
type place interface {
	// run runs the given tests, or all tests if the list is empty.
	run(ctx context.Context, r *runner, tests []name) (*testjson.Execution, error)
}

// runAndRecord runs tests and records the results. It returns their first run.
func (r *runner) runAndRecord(ctx context.Context, at place, tests []name) (*testjson.Execution, error) {
	e, err := at.run(ctx, r, tests)
	if err != nil {
		return nil, err
	}
	return e, r.record(ctx, at, tests, e)
}

// record notes the results of tests that have run. It repeats each failure once, alone, except for data races.
func (r *runner) record(ctx context.Context, at place, tests []name, e *testjson.Execution) error {
	found := outcomesOf(e)
	maps.Copy(r.whySkipped, skipMessages(e))
	r.long = append(r.long, skippedAsLong(e)...)
	for _, n := range found.of(failed) {
		if ctx.Err() != nil {
			break
		}
		if found[n] != failed { // its package was repeated
			continue
		}
		r.linting.Wait()
		r.heading("Once more, alone: " + n.String())
		again, err := at.run(ctx, r, n.toRepeat(tests))
		if err != nil {
			return errors.Join(err, ctx.Err())
		}
		r.long = append(r.long, skippedAsLong(again)...)
		found.mergeRepetition(n, outcomesOf(again))
	}
	r.found.merge(found)
	return ctx.Err()
}
