// Command testrun implements make test and, with -all, make test-all. It installs the tools and tests
// every package on this kernel. Tests that skip because this kernel lacks something run again in a guest.
// make test-all also lints, and tests the .deb and the .rpm. See CONTRIBUTING.md.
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
	heading := "Tests on this machine's kernel"
	if r.all {
		heading = "Lint, and the tests on this machine's kernel with the race detector"
	}
	r.heading(heading)
	r.beginChores(ctx)
	var fetching sync.WaitGroup
	fetching.Go(func() { r.fetch(ctx, kernels) })
	lacking, err := r.tested(ctx, here{short: !r.all}, nil)
	if err == nil && len(lacking) > 0 {
		fetching.Wait()
		err = r.guests(ctx, kernels, lacking)
	}
	r.finishChores(ctx)
	if err == nil {
		r.found.summary(r.out)
	}
	return err
}

// guests runs the tests of features that this machine's kernel lacks, in guests with these kernels.
func (r *runner) guests(ctx context.Context, kernels []string, lacking []name) error {
	r.heading("Tests of features that this kernel lacks, on Linux " + kernels[0])
	if _, err := r.tested(ctx, inGuest{kernels[0], !r.all}, lacking); err != nil {
		return err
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

// tested runs tests and records the results. It returns the tests that skipped because something is missing.
func (r *runner) tested(ctx context.Context, at place, tests []name) (lacking []name, err error) {
	e, err := at.run(ctx, r, tests)
	if err != nil {
		return nil, err
	}
	return skippedTests(e), r.record(ctx, at, tests, e)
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
