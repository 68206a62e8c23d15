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

// required lists what this machine provides, so that tests cannot skip for lack of it.
const required = "HALDIR_TEST_REQUIRE=root,keepalived,frr,bird,guest,firewall,nginx,haproxy,systemd,unbound,redis-server,postfix,mariadbd,postgres,pgbouncer,prometheus,chromium,curl,patroni,conntrackd,man,jq,tcpdump,arping"

// bound limits how long the tests of one package can run.
const bound = 30 * time.Minute

// atOnce is how many programs the go command runs at the same time. It exceeds the number of processors, because
// the tests wait more than they compute.
var atOnce = strconv.Itoa(2 * runtime.NumCPU())

// here runs tests on this machine's kernel.
type here struct{ short bool }

func (h here) run(ctx context.Context, r *runner, tests []name) (*testjson.Execution, error) {
	args, cgo := []string{"test", "-json", "-vet=off", "-p=" + atOnce, "-timeout=" + bound.String()}, "CGO_ENABLED=0"
	if h.short {
		args = append(args, "-short")
	} else {
		// Everything has to be compiled again for the race detector, which needs cgo.
		args, cgo = append(args, "-race"), "CGO_ENABLED=1"
	}
	switch {
	case tests != nil:
	case len(r.packages) > 0:
		args = append(args, r.packages...)
	default:
		args = append(args, "./cmd/haldir", "./lab", "./lab/examples", "./internal/daemon/director", "./...") // the longest first
	}
	for _, t := range tests { // a failure to repeat
		args = append(args, "-count=1", "-run="+pattern(t), t.pkg)
	}
	return r.scan(ctx, cgo, args)
}

// pattern returns the value of the -run flag that selects the tests. The value is empty for a whole package.
func pattern(tests ...name) string {
	var names []string
	for _, t := range tests {
		if t.test == "" {
			return ""
		}
		names = append(names, t.test)
	}
	return "^(" + strings.Join(names, "|") + ")$"
}

// scan runs the go command and prints the results of the tests.
func (r *runner) scan(ctx context.Context, cgo string, args []string) (*testjson.Execution, error) {
	haldir, err := filepath.Abs(binary)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = append(os.Environ(), cgo, required, "HALDIR_BINARY="+haldir)
	stdout, err1 := cmd.StdoutPipe()
	stderr, err2 := cmd.StderrPipe()
	if err := errors.Join(err1, err2, cmd.Start()); err != nil {
		return nil, fmt.Errorf("running go test: %w", err)
	}
	e, err := testjson.ScanTestOutput(testjson.ScanConfig{Stdout: stdout, Stderr: stderr, Handler: r.show()})
	var exit *exec.ExitError
	if ended := cmd.Wait(); ended != nil && (!errors.As(ended, &exit) || len(e.Failed()) == 0) {
		err = errors.Join(err, fmt.Errorf("running go test: %w", ended))
	}
	return e, err
}
