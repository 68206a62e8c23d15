package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"gotest.tools/gotestsum/testjson"
)

// packageTimeout limits how long the tests of one package can run.
const packageTimeout = 30 * time.Minute

// parallelism is how many programs the go command runs at the same time. It exceeds the number of processors, because
// the tests wait more than they compute.
var parallelism = strconv.Itoa(2 * runtime.NumCPU())

// longestFirst selects all packages, in the order that ends soonest.
var longestFirst = []string{
	"./test/e2e", "./test/stories", "./test/examples", "./internal/daemon/director", "./test/acceptance", "./...",
}

// here runs tests on this machine's kernel.
type here struct{ short bool }

func (h here) run(ctx context.Context, r *runner, tests []name) (*testjson.Execution, error) {
	haldir, err := filepath.Abs(binary)
	if err != nil {
		return nil, err
	}
	// The race detector needs cgo, and everything has to be compiled again for it.
	mode := "-race"
	cgo := "CGO_ENABLED=1"
	if h.short {
		mode = "-short"
		cgo = "CGO_ENABLED=0"
	}
	cmd := exec.CommandContext(ctx, "go", r.goTestArgs(mode, tests)...)
	cmd.Env = append(os.Environ(), cgo, r.requiredHere(), "HALDIR_BINARY="+haldir)
	cmd.Env = append(cmd.Env, r.seeds...)
	return r.scan(cmd)
}

// goTestArgs returns the arguments of the go command that runs the tests, or all if the list is empty.
func (r *runner) goTestArgs(mode string, tests []name) []string {
	args := []string{"test", "-json", "-vet=off", "-p=" + parallelism, "-timeout=" + packageTimeout.String(), mode}
	if len(tests) == 0 {
		packages := r.packages
		if len(packages) == 0 {
			packages = longestFirst
		}
		args = append(args, "-run="+everyTest)
		return append(args, packages...)
	}
	for _, t := range tests { // a failure to repeat
		args = append(args, "-count=1", "-run="+pattern(t), t.pkg)
	}
	return args
}

// everyTest is the value of the -run flag for a whole package. Without that flag, long tests skip.
const everyTest = "."

// pattern returns the value of the -run flag that selects the tests.
func pattern(tests ...name) string {
	var names []string
	for _, t := range tests {
		if t.test == "" {
			return everyTest
		}
		names = append(names, t.test)
	}
	return "^(" + strings.Join(names, "|") + ")$"
}

// scan runs go test and prints the results of the tests.
func (r *runner) scan(cmd *exec.Cmd) (*testjson.Execution, error) {
	stdout, stdoutErr := cmd.StdoutPipe()
	stderr, stderrErr := cmd.StderrPipe()
	startErr := cmd.Start()
	if err := errors.Join(stdoutErr, stderrErr, startErr); err != nil {
		return nil, fmt.Errorf("running go test: %w", err)
	}
	e, scanErr := testjson.ScanTestOutput(testjson.ScanConfig{Stdout: stdout, Stderr: stderr, Handler: r.show()})
	waitErr := cmd.Wait()
	if waitErr == nil {
		return e, scanErr
	}
	_, exited := errors.AsType[*exec.ExitError](waitErr)
	if exited && len(e.Failed()) > 0 {
		return e, scanErr // the failed tests explain the exit status
	}
	return e, errors.Join(scanErr, fmt.Errorf("running go test: %w", waitErr))
}
