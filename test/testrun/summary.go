package main

import (
	"regexp"
	"slices"
	"strings"

	"gotest.tools/gotestsum/testjson"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// logLine matches the output of t.Log and t.Skip.
var logLine = regexp.MustCompile(`^\s+\S+\.go:\d+: (.*)`)

// skipMessages returns the last message of each skipped test.
func skipMessages(e *testjson.Execution) map[name]string {
	messages := make(map[name]string)
	for _, t := range e.Skipped() {
		for _, line := range e.OutputLines(t) {
			if match := logLine.FindStringSubmatch(line); match != nil {
				messages[nameOf(t)] = match[1]
			}
		}
	}
	return messages
}

// printSummary prints the results. Other programs also read the last line of this output.
func (r *runner) printSummary() {
	o := r.found
	r.printf("\n")
	if n := o.count(postponed); n > 0 {
		r.printf("make test-all runs %d tests more.\n", n)
	}
	r.printSkips()
	for _, n := range o.of(flaky) {
		r.printf("*** FLAKY *** %s failed, and passed when it was repeated alone: a bug to fix\n", n)
	}
	for _, n := range o.of(failed) {
		r.printf("FAILED %s\n", n)
	}
	for _, n := range o.of(raced) {
		r.printf("FAILED %s: data race\n", n)
	}
	passedInTheEnd := o.count(passed) + o.count(flaky)
	allSkipped := o.count(skipped) + o.count(lacking)
	r.printf("%d passed, %d failed, %d skipped\n", passedInTheEnd, o.failures(), allSkipped)
}

// printSkips counts the tests that the lacks of this machine explain, and lists the other skipped ones.
func (r *runner) printSkips() {
	listed := r.found.of(skipped)
	counted := r.found.of(lacking)
	reasons := r.lacks.reasons()
	if len(reasons) == 0 {
		listed = slices.Concat(listed, counted)
		counted = nil
	}
	for _, n := range listed {
		r.printf("skipped %s%s\n", n, phrase.IfSet(": %s", r.whySkipped[n]))
	}
	if len(counted) == 0 {
		return
	}
	r.printf("%d of the tests could not run:\n", len(counted))
	for _, reason := range reasons {
		r.printf("  - %s\n", reason)
	}
	command := "make test" + phrase.IfSet(" PACKAGES='%s'", strings.Join(r.packages, " "))
	r.printf("To run them: %s\n", guest.Remedy(command))
}
