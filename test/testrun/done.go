package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"gotest.tools/gotestsum/testjson"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// doneFile lists the tests that make test has run in full in the test VM, so that make test-all does not repeat them.
const doneFile = "bin/tested/passed-in-guest"

// passedInFull returns the tests that passed, and did not leave out a long part or skip a subtest.
func passedInFull(e *testjson.Execution) []name {
	partial := skips(e)
	for _, pkg := range e.Packages() {
		for _, t := range e.Package(pkg).Passed {
			if t.Attributes[testenv.LongAttribute] != "" {
				partial[nameOf(t)] = postponed
			}
		}
	}
	allPassed := outcomesOf(e).of(passed)
	return slices.DeleteFunc(allPassed, func(n name) bool {
		_, found := partial[n]
		return found
	})
}

// writeDone writes a list of tests to a file, one in each line.
func writeDone(file string, tests []name) error {
	var text strings.Builder
	for _, t := range tests {
		fmt.Fprintln(&text, t.pkg, t.test)
	}
	return os.WriteFile(file, []byte(text.String()), 0o644)
}

// takeDone reads such a list and removes it, because it holds only until the code changes. A missing list is empty.
func takeDone(file string) ([]name, error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var tests []name
	for line := range strings.Lines(string(text)) {
		pkg, test, _ := strings.Cut(strings.TrimSpace(line), " ")
		tests = append(tests, name{pkg: pkg, test: test})
	}
	return tests, os.Remove(file)
}
