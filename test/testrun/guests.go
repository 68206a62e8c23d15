package main

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"

	"gotest.tools/gotestsum/testjson"
)

// parallelGuests is the number of test VMs that share the tests of one kernel.
const parallelGuests = 2

// runInGuests runs tests in test VMs with these kernels. On the first kernel it leaves out those that are done.
func (r *runner) runInGuests(ctx context.Context, kernels []string, tests, done []name) error {
	for _, t := range done {
		r.found.merge(outcomes{t: passed})
	}
	isDone := func(t name) bool { return slices.Contains(done, t) }
	long := slices.DeleteFunc(slices.Clone(tests), isDone)
	var jobs []guestJob
	for i, share := range deal(long, parallelGuests) {
		jobs = append(jobs, guestJob{
			heading: fmt.Sprintf("Long tests of kernel features, on Linux %s, part %d", kernels[0], i+1),
			guest:   inGuest{kernel: kernels[0], guests: 1},
			tests:   share,
		})
	}
	if err := r.sideBySide(ctx, jobs); err != nil {
		return err
	}

	jobs = nil
	for _, kernel := range kernels[1:] {
		jobs = append(jobs, guestJob{
			heading: "The short ones of these tests, and some others, on Linux " + kernel,
			guest:   inGuest{kernel: kernel, short: true, guests: 1},
			tests:   r.onEveryKernel(tests),
		})
	}
	return r.sideBySide(ctx, jobs)
}

// deal distributes tests among at most n shares, in turn. No share is empty, because an empty list means all tests.
func deal(tests []name, n int) [][]name {
	shares := make([][]name, min(n, len(tests)))
	for i, t := range tests {
		turn := i % n
		shares[turn] = append(shares[turn], t)
	}
	return shares
}

// guestJob is what one test VM has to run.
type guestJob struct {
	heading string
	guest   inGuest
	tests   []name
}

// guestResult is the result of a guestJob.
type guestResult struct {
	output    bytes.Buffer
	execution *testjson.Execution
	err       error
}

// sideBySide runs test VMs at the same time, because each uses only one processor. It prints their output afterward,
// one test VM at a time.
func (r *runner) sideBySide(ctx context.Context, jobs []guestJob) error {
	results := make([]guestResult, len(jobs))
	var running sync.WaitGroup
	for i, job := range jobs {
		result := &results[i]
		buffered := &runner{out: &result.output, seeds: r.seeds, lacks: r.lacks, activity: r.activity}
		running.Go(func() {
			result.execution, result.err = job.guest.run(ctx, buffered, job.tests)
		})
	}
	running.Wait()

	for i, job := range jobs {
		result := &results[i]
		r.heading(job.heading)
		r.printf("%s", &result.output)
		if result.err != nil {
			return result.err
		}
		if err := r.record(ctx, job.guest, job.tests, result.execution); err != nil {
			return err
		}
	}
	return nil
}

// kernelSensitive lists tests that pass on this machine's kernel, but might fail on older kernels. A name may be
// a regular expression.
var kernelSensitive = []name{
	{module + "test/e2e", "TestCleanup.*"},
	{module + "internal/doctor/facts", "TestKernel.*"},
	{module + "internal/linux/netif", "TestKernel.*"},
	{module + "internal/linux/relay", "TestKernel.*"},
}

// onEveryKernel returns the tests for the other kernels: the tests of kernel features, and those of kernelSensitive in
// the packages that have run.
func (r *runner) onEveryKernel(ofFeatures []name) []name {
	hasRun := make(map[string]bool)
	for t := range r.found {
		hasRun[t.pkg] = true
	}
	tests := slices.Clone(ofFeatures)
	for _, t := range kernelSensitive {
		if hasRun[t.pkg] {
			tests = append(tests, t)
		}
	}
	slices.SortFunc(tests, compare)
	return tests
}
