// Command testrun implements make test and, with -all, the rest of make test-all. It installs the tools and tests
// every package on this kernel. Tests that skip because this kernel lacks something run again in a guest.
// make test-all also lints, tests the .deb and the .rpm, and tests without root. See CONTRIBUTING.md.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"

	"gotest.tools/gotestsum/testjson"

	"github.com/haldir-lb/haldir/lab/guest"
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
	r := runner{all: *all, packages: flag.Args(), out: os.Stdout}
	kernels := []string{*kernel}
	if *all {
		kernels = append(kernels, strings.Split(*more, ",")...)
	}
	err := r.run(ctx, kernels)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "testrun:", err)
	}
	if err != nil || len(r.found.of(failed)) > 0 {
		os.Exit(1)
	}
}

// run runs the tests on this machine's kernel and in guests with the given kernels. It returns an error
// if the tests could not run. Failed tests are in r.found.
func (r *runner) run(ctx context.Context, kernels []string) error {
	r.found = make(outcomes)
	r.heading("Tools and build")
	if err := r.prepare(ctx); err != nil {
		return err
	}
	stage := r.short
	if r.all {
		stage = r.rest
	}
	if err := stage(ctx, kernels); err != nil {
		return err
	}
	r.found.summary(r.out)
	return nil
}

// short runs the short tests, which are those of make test.
func (r *runner) short(ctx context.Context, kernels []string) error {
	if err := writeDone(doneFile, nil); err != nil {
		return err
	}
	r.heading("Tests on this machine's kernel")
	lacking, err := r.onThisKernel(ctx, kernels)
	if err != nil || len(lacking) == 0 {
		return err
	}
	r.heading("Tests of features that this kernel lacks, on Linux " + kernels[0])
	e, err := r.tested(ctx, inGuest{kernels[0], true}, lacking)
	if err != nil {
		return err
	}
	return writeDone(doneFile, passedInFull(e))
}

// rest runs what make test-all adds to make test.
func (r *runner) rest(ctx context.Context, kernels []string) error {
	done, err := takeDone(doneFile)
	if err != nil {
		return err
	}
	r.heading("Lint, and the tests on this machine's kernel with the race detector")
	r.beginChores(ctx)
	lacking, err := r.onThisKernel(ctx, kernels)
	if err == nil && len(lacking) > 0 {
		err = r.guests(ctx, kernels, lacking, done)
	}
	r.finishChores(ctx)
	if err != nil {
		return err
	}
	r.heading("The short tests without root")
	_, err = r.tested(ctx, withoutRoot{}, nil)
	return err
}

// onThisKernel runs the tests on this machine's kernel, while it fetches the kernels for the guests. It returns the
// tests that skipped because something is missing.
func (r *runner) onThisKernel(ctx context.Context, kernels []string) (lacking []name, err error) {
	var fetching sync.WaitGroup
	fetching.Go(func() { r.fetch(ctx, kernels) })
	e, err := r.tested(ctx, here{short: !r.all}, nil)
	if err != nil {
		return nil, err
	}
	lacking = skippedTests(e)
	if len(lacking) > 0 {
		fetching.Wait()
	}
	return lacking, nil
}

// guests runs the tests of features that this machine's kernel lacks, in guests with these kernels. The first guest
// leaves out those that are done.
func (r *runner) guests(ctx context.Context, kernels []string, lacking, done []name) error {
	for _, t := range done {
		r.found.merge(outcomes{t: passed})
	}
	long := slices.DeleteFunc(slices.Clone(lacking), func(t name) bool { return slices.Contains(done, t) })
	if len(long) > 0 {
		r.heading("Long tests of features that this kernel lacks, on Linux " + kernels[0])
		if _, err := r.tested(ctx, inGuest{kernels[0], false}, long); err != nil {
			return err
		}
	}
	return r.otherKernels(ctx, kernels[1:], r.onEveryKernel(lacking))
}

// otherKernels runs short tests in a guest for each kernel. The guests run side by side, because these tests
// mostly wait. Their output is printed afterwards, one kernel at a time.
func (r *runner) otherKernels(ctx context.Context, kernels []string, tests []name) error {
	runs := make([]struct {
		output    bytes.Buffer
		execution *testjson.Execution
		err       error
	}, len(kernels))
	var running sync.WaitGroup
	for i, kernel := range kernels {
		run := &runs[i]
		running.Go(func() { run.execution, run.err = inGuest{kernel, true}.run(ctx, &runner{out: &run.output}, tests) })
	}
	running.Wait()
	for i, kernel := range kernels {
		run := &runs[i]
		r.heading("The short ones of these tests, and the tests of addresses, on Linux " + kernel)
		r.printf("%s", &run.output)
		if run.err != nil {
			return run.err
		}
		if err := r.record(ctx, inGuest{kernel, true}, tests, run.execution); err != nil {
			return err
		}
	}
	return nil
}

// aboutAddresses lists tests that pass on this machine's kernel, but might fail on older kernels. A name may be
// a regular expression.
var aboutAddresses = []name{
	{module + "cmd/haldir", "TestCleanup.*"},
	{module + "internal/linux/netif", "TestKernel.*"},
}

// onEveryKernel returns the tests for the other kernels: tests of features that this machine's
// kernel lacks, and tests of addresses.
func (r *runner) onEveryKernel(lacking []name) []name {
	if len(r.packages) > 0 {
		return lacking
	}
	tests := slices.Concat(lacking, aboutAddresses)
	slices.SortFunc(tests, compare)
	return tests
}

// place runs tests on a kernel.
type place interface {
	// run runs the given tests, or all tests if the list is empty.
	run(ctx context.Context, r *runner, tests []name) (*testjson.Execution, error)
}

// tested runs tests and records the results. It returns their first run.
func (r *runner) tested(ctx context.Context, at place, tests []name) (*testjson.Execution, error) {
	e, err := at.run(ctx, r, tests)
	if err != nil {
		return nil, err
	}
	return e, r.record(ctx, at, tests, e)
}

// record notes the results of tests that have run. It repeats each failure once, alone.
func (r *runner) record(ctx context.Context, at place, tests []name, e *testjson.Execution) error {
	found := read(e)
	for _, n := range found.of(failed) {
		if ctx.Err() != nil {
			break
		}
		if found[n] != failed { // its package was repeated
			continue
		}
		r.chores.running.Wait()
		r.heading("Once more, alone: " + n.String())
		again, err := at.run(ctx, r, n.among(tests))
		if err != nil {
			return errors.Join(err, ctx.Err())
		}
		found.repeated(n, read(again))
	}
	r.found.merge(found)
	return ctx.Err()
}
