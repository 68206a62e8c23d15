package main

import (
	"cmp"
	"fmt"
	"io"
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

// among returns the tests to repeat for n: the test itself, or all tests of a package. If the list tests is not
// empty, a package's tests are limited to that list.
func (n name) among(tests []name) []name {
	if n.test == "" && len(tests) > 0 {
		return slices.DeleteFunc(slices.Clone(tests), func(t name) bool { return t.pkg != n.pkg })
	}
	return []name{n}
}

func compare(a, b name) int {
	return cmp.Or(cmp.Compare(a.pkg, b.pkg), cmp.Compare(a.test, b.test))
}

const module = "github.com/haldir-lb/haldir/"

func short(pkg string) string { return strings.TrimPrefix(pkg, module) }

// outcome is the result of a test. If a test has several results, the highest value counts.
type outcome int

const (
	left    outcome = iota // left to make test-all
	skipped                // something was missing
	passed
	flaky // failed, then passed alone
	failed
)

// outcomes maps tests to their results.
type outcomes map[name]outcome

// read returns the results in the output of go test.
func read(e *testjson.Execution) outcomes {
	found := skips(e)
	for _, pkg := range e.Packages() {
		for _, t := range e.Package(pkg).Passed {
			found[nameOf(t)] = passed
		}
		if endedEarly(e.Package(pkg)) {
			found[name{pkg, ""}] = failed
		}
	}
	for _, t := range e.Failed() {
		found[nameOf(t)] = failed
	}
	return found
}

// nameOf returns the name of a test, or for a subtest the name of its top-level test.
func nameOf(t testjson.TestCase) name {
	root, _ := t.Test.Split()
	return name{t.Package, root}
}

// skips returns the results of the tests that skipped, or some of whose subtests skipped.
func skips(e *testjson.Execution) outcomes {
	found := make(outcomes)
	for _, t := range e.Skipped() {
		how := skipped
		if t.Attributes[testenv.LongAttribute] != "" {
			how = left
		}
		found[nameOf(t)] = max(found[nameOf(t)], how)
	}
	return found
}

// endedEarly reports whether a package was not built or crashed, so that some tests might not have run. If a package
// ran to the end with failed tests, its output contains the line FAIL.
func endedEarly(p *testjson.Package) bool {
	log := packageLog(p)
	crashed := func(line string) bool { return strings.HasPrefix(line, crashMark) }
	return p.Result() == testjson.ActionFail && (!slices.Contains(log, "FAIL\n") || slices.ContainsFunc(log, crashed))
}

// crashMark begins the message about a test binary that crashed or was killed.
const crashMark = "the tests ended early: "

// packageLog returns the output of a package outside its tests.
func packageLog(p *testjson.Package) []string { return p.OutputLines(testjson.TestCase{}) }

// skippedTests returns the tests that skipped, or some of whose subtests skipped, because something
// is missing. The guest might provide what is missing.
func skippedTests(e *testjson.Execution) []name { return skips(e).of(skipped) }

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

// merge adds the results of another run.
func (o outcomes) merge(other outcomes) {
	for n, got := range other {
		o[n] = max(o[n], got)
	}
}

// repeated replaces the failure of n by the results of its repetition, which can include tests that
// did not run the first time.
func (o outcomes) repeated(n name, again outcomes) {
	if len(again.of(failed)) > 0 || len(again) == 0 {
		return
	}
	o[n] = flaky
	for t, got := range again {
		switch before, there := o[t]; {
		case !there:
			o[t] = got
		case before == failed: // it failed together with its package
			o[t] = flaky
		}
	}
}

// summary prints the results. Other programs also read the last line of this output.
func (o outcomes) summary(w io.Writer) {
	fmt.Fprintln(w)
	if n := len(o.of(left)); n > 0 {
		fmt.Fprintf(w, "make test-all runs %d tests more.\n", n)
	}
	for _, n := range o.of(skipped) {
		fmt.Fprintf(w, "skipped %s\n", n)
	}
	for _, n := range o.of(flaky) {
		fmt.Fprintf(w, "*** FLAKY *** %s failed, and passed when it was repeated alone: a bug to fix\n", n)
	}
	for _, n := range o.of(failed) {
		fmt.Fprintf(w, "FAILED %s\n", n)
	}
	fmt.Fprintf(w, "%d passed, %d failed, %d skipped\n",
		len(o.of(passed))+len(o.of(flaky)), len(o.of(failed)), len(o.of(skipped)))
}
