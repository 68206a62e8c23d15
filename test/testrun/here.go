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

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// packageTimeout limits how long the tests of one package can run.
const packageTimeout = 30 * time.Minute

// parallelism is how many programs the go command runs at the same time. It exceeds the number of processors, because
// the tests wait more than they compute.
var parallelism = strconv.Itoa(2 * runtime.NumCPU())

// longestFirst selects all packages, in the order that ends soonest. Packages whose tests mostly wait mustn't come last,
// or the processors would have nothing to do in the meantime. The director's tests only compute, on one processor, so
// they wait until the crowd of daemons in the first packages has thinned out.
var longestFirst = []string{
	"./test/e2e", "./test/stories", "./test/examples", "./test/acceptance", "./vrrp/...", "./realserver",
	"./internal/supervisor", "./internal/lab/guest", "./internal/daemon/director", "./test/routed", "./test/browser",
	"./test/imported", "./test/proxies", "./...",
}

// here runs tests on this machine's kernel.
type here struct {
	short bool
	race  bool // use the race detector, and postpone the long simulations
}

func (h here) run(ctx context.Context, r *runner, tests []name) (*testjson.Execution, error) {
	haldir, err := filepath.Abs(binary)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "go", h.goTestArgs(r.packages, tests)...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", r.requiredHere(), "HALDIR_BINARY="+haldir)
	cmd.Env = append(cmd.Env, r.seeds...)
	cmd.Env = append(cmd.Env, testenv.SkipSimulationsVariable+"=") // whatever the caller has set
	if h.race {                                                    // the race detector needs cgo, and everything has to be compiled again for it
		cmd.Env = append(cmd.Env, "CGO_ENABLED=1", testenv.SkipSimulationsVariable+"=1")
	}
	return r.scan(cmd)
}

// goTestArgs returns the arguments of the go command that runs the tests. If that list is empty, the command runs every
// test in the packages, and if both are empty, it runs all.
func (h here) goTestArgs(packages []string, tests []name) []string {
	args := []string{"test", "-json", "-vet=off", "-p=" + parallelism, "-timeout=" + packageTimeout.String()}
	if h.short {
		args = append(args, "-short")
	}
	if h.race {
		args = append(args, "-race")
	}
	if len(tests) == 0 {
		if len(packages) == 0 {
			packages = longestFirst
		}
		args = append(args, "-run="+everyTest)
		return append(args, packages...)
	}
	args = append(args, "-count=1", "-run="+pattern(tests...))
	for _, list := range byPackage(tests) {
		args = append(args, list[0].pkg)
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
