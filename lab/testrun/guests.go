package main

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"

	"gotest.tools/gotestsum/testjson"
)

// longGuests is the number of guests that share the long tests.
const longGuests = 2

// runInGuests runs tests in guests with these kernels. On the first kernel it leaves out those that are done.
func (r *runner) runInGuests(ctx context.Context, kernels []string, tests, done []name) error {
	for _, t := range done {
		r.found.merge(outcomes{t: passed})
	}
	isDone := func(t name) bool { return slices.Contains(done, t) }
	long := slices.DeleteFunc(slices.Clone(tests), isDone)
	var jobs []guestJob
	for i, share := range deal(long, longGuests) {
		jobs = append(jobs, guestJob{
			heading: fmt.Sprintf("Long tests of kernel features, on Linux %s, part %d", kernels[0], i+1),
			guest:   inGuest{kernel: kernels[0]},
			tests:   share,
		})
	}
	if _, err := r.sideBySide(ctx, jobs); err != nil {
		return err
	}

	jobs = nil
	for _, kernel := range kernels[1:] {
		jobs = append(jobs, guestJob{
			heading: "The short ones of these tests, and some others, on Linux " + kernel,
			guest:   inGuest{kernel: kernel, short: true},
			tests:   r.onEveryKernel(tests),
		})
	}
	_, err := r.sideBySide(ctx, jobs)
	return err
}

// shortJobs shares the short tests between two guests. The stories of the lab take as long as all the others.
func shortJobs(guest inGuest, tests []name) (jobs []guestJob) {
	what := "Tests of kernel features"
	if guest.forHost {
		what = "Tests that need root"
	}
	var stories, others []name
	for _, t := range tests {
		if t.pkg == module+"lab" {
			stories = append(stories, t)
		} else {
			others = append(others, t)
		}
	}
	for _, share := range [][]name{others, stories} {
		if len(share) == 0 { // an empty list would mean all tests
			continue
		}
		jobs = append(jobs, guestJob{
			heading: fmt.Sprintf("%s, on Linux %s, part %d", what, guest.kernel, len(jobs)+1),
			guest:   guest,
			tests:   share,
		})
	}
	return jobs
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

// guestJob is what one guest has to run.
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

// sideBySide runs guests at the same time, because each uses only one processor. It prints their output afterwards, one
// guest at a time, and returns the first run of each job.
func (r *runner) sideBySide(ctx context.Context, jobs []guestJob) (executions []*testjson.Execution, err error) {
	results := make([]guestResult, len(jobs))
	var running sync.WaitGroup
	for i, job := range jobs {
		result := &results[i]
		buffered := &runner{out: &result.output}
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
			return nil, result.err
		}
		if err := r.record(ctx, job.guest, job.tests, result.execution); err != nil {
			return nil, err
		}
		executions = append(executions, result.execution)
	}
	return executions, nil
}

// kernelSensitive lists tests that pass on this machine's kernel, but might fail on older kernels. A name may be
// a regular expression.
var kernelSensitive = []name{
	{module + "cmd/haldir", "TestCleanup.*"},
	{module + "internal/doctor/facts", "TestKernel.*"},
	{module + "internal/linux/netif", "TestKernel.*"},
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
