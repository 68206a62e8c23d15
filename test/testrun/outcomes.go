package main

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"gotest.tools/gotestsum/testjson"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// name identifies a top-level test. If the field test is empty, it identifies a package that failed to build or ended
// before its tests had finished.
type name struct{ pkg, test string }

func (n name) String() string {
	if n.test == "" {
		return short(n.pkg)
	}
	return short(n.pkg) + " " + n.test
}

// toRepeat returns the tests to repeat for n: the test itself, or all tests of a package. If the list tests is not
// empty, a package's tests are limited to that list.
func (n name) toRepeat(tests []name) []name {
	wholePackage := n.test == ""
	if wholePackage && len(tests) > 0 {
		inOtherPackage := func(t name) bool { return t.pkg != n.pkg }
		return slices.DeleteFunc(slices.Clone(tests), inOtherPackage)
	}
	return []name{n}
}

func compare(a, b name) int {
	return cmp.Or(cmp.Compare(a.pkg, b.pkg), cmp.Compare(a.test, b.test))
}

const module = "github.com/haldir-lb/haldir/"

// short returns the import path of a package without the module.
func short(pkg string) string { return strings.TrimPrefix(pkg, module) }

// outcome is the result of a test. If a test has several results, the highest value counts.
type outcome int

const (
	lacking   outcome = iota // it or a subtest lacks a requirement, so any result of a test VM replaces this one
	postponed                // a long test that a later stage of make test-all runs
	skipped                  // does not apply to this machine or kernel
	passed
	flaky // failed, then passed alone
	failed
	raced // never retried, because the race detector has no false alarms but may miss the race next time
)

// outcomes maps tests to their results.
type outcomes map[name]outcome

// outcomesOf returns the results in the output of go test.
func outcomesOf(e *testjson.Execution) outcomes {
	found := skips(e)
	for _, pkg := range e.Packages() {
		for _, t := range e.Package(pkg).Passed {
			n := nameOf(t)
			if how, hasSkips := found[n]; !hasSkips || how != lacking {
				found[n] = passed
			}
		}
		if endedEarly(e.Package(pkg)) {
			found[name{pkg: pkg}] = failed
		}
	}
	for _, t := range e.Failed() {
		found[nameOf(t)] = failed
	}
	for _, t := range e.Failed() {
		if reportsRace(e.OutputLines(t)) {
			found[nameOf(t)] = raced
		}
	}
	for _, pkg := range e.Packages() {
		if reportsRace(packageLog(e.Package(pkg))) {
			found[name{pkg: pkg}] = raced
		}
	}
	return found
}

// raceReport matches the race detector's report, and the line with which package testing fails a test because of it.
// When tests run in parallel, the two can end up in the output of different tests.
var raceReport = regexp.MustCompile(`WARNING: DATA RACE|race detected (during|outside of)`)

func reportsRace(output []string) bool { return slices.ContainsFunc(output, raceReport.MatchString) }

// nameOf returns the name of a test, or for a subtest the name of its top-level test.
func nameOf(t testjson.TestCase) name {
	root, _ := t.Test.Split()
	return name{pkg: t.Package, test: root}
}

// skips returns the results of the tests that skipped, or some of whose subtests skipped. A lack hides other reasons.
func skips(e *testjson.Execution) outcomes {
	found := make(outcomes)
	for _, t := range e.Skipped() {
		how := skipped
		if t.Attributes[testenv.LongAttribute] != "" {
			how = postponed
		}
		n := nameOf(t)
		found[n] = max(found[n], how)
	}
	for _, t := range e.Skipped() {
		if t.Attributes[testenv.MissingAttribute] != "" {
			found[nameOf(t)] = lacking
		}
	}
	return found
}

// skippedAsLong returns the tests that skipped because they take long, or that have a subtest that did.
func skippedAsLong(e *testjson.Execution) (tests []name) {
	for _, t := range e.Skipped() {
		if t.Attributes[testenv.LongAttribute] != "" {
			tests = append(tests, nameOf(t))
		}
	}
	return tests
}

// endedEarly reports whether a package was not built or crashed, so that some tests might not have run. If a package
// ran to the end with failed tests, its output contains the line FAIL.
func endedEarly(p *testjson.Package) bool {
	log := packageLog(p)
	if p.Result() != testjson.ActionFail {
		return false
	}
	ranToEnd := slices.Contains(log, "FAIL\n")
	crashed := slices.ContainsFunc(log, func(line string) bool {
		return strings.HasPrefix(line, crashMark)
	})
	return !ranToEnd || crashed
}

// crashMark begins the message about a test binary that crashed or was killed.
const crashMark = "the tests ended early: "

// packageLog returns the output of a package outside its tests.
func packageLog(p *testjson.Package) []string { return p.OutputLines(testjson.TestCase{}) }

// guestTests returns the tests to run in test VMs: those that need a feature of the kernel, even if this kernel has it,
// and those that skipped because something is missing, which a test VM might provide. A subtest counts for its test.
func guestTests(e *testjson.Execution) []name {
	found := skips(e)
	tests := slices.Concat(found.of(lacking), found.of(skipped))
	for _, pkg := range e.Packages() {
		p := e.Package(pkg)
		for _, t := range slices.Concat(p.Passed, p.Failed) {
			if t.Attributes[testenv.KernelAttribute] != "" {
				tests = append(tests, nameOf(t))
			}
		}
	}
	slices.SortFunc(tests, compare)
	return slices.Compact(tests)
}

// of returns the tests with this result.
func (o outcomes) of(want outcome) []name {
	var list []name
	for n, got := range o {
		if got == want {
			list = append(list, n)
		}
	}
	slices.SortFunc(list, compare)
	return list
}

// count returns the number of tests with this result.
func (o outcomes) count(want outcome) int { return len(o.of(want)) }

// failures returns the number of results that fail the run.
func (o outcomes) failures() int { return o.count(failed) + o.count(raced) }

// merge adds the results of another run.
func (o outcomes) merge(other outcomes) {
	for n, got := range other {
		o[n] = max(o[n], got)
	}
}

// mergeRepetition replaces the failure of n by the results of its repetition, which can include tests that
// did not run the first time. It changes nothing if the repetition failed too, or ran no test.
func (o outcomes) mergeRepetition(n name, again outcomes) {
	if again.failures() > 0 || len(again) == 0 {
		return
	}
	o[n] = flaky
	for t, got := range again {
		before, ranBefore := o[t]
		switch {
		case !ranBefore:
			o[t] = got
		case before == failed: // it failed together with its package
			o[t] = flaky
		}
	}
}
