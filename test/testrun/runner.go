package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/lab/guest"
)

// binary is the haldir under test. It is in the module, so that go test ignores cached results after
// it has changed.
const binary = "bin/tested/haldir"

// runner runs make test or make test-all.
type runner struct {
	all      bool     // true for make test-all
	strict   bool     // missing tools and a missing test VM are errors
	packages []string // all if empty
	seeds    []string // the environment that makes a random test repeat itself on a retry
	lacks    lacks

	found      outcomes // the results of the tests so far, and of make lint
	whySkipped map[name]string
	long       []name // the tests that have skipped all or part of their work because it takes long, in any run or retry
	linting    sync.WaitGroup
	activity   *activity

	mu         sync.Mutex // guards the fields below
	out        io.Writer
	lastOutput time.Time
}

func newRunner(out io.Writer) *runner {
	return &runner{
		seeds:      drawSeeds(),
		found:      make(outcomes),
		whySkipped: make(map[name]string),
		activity:   new(activity),
		out:        out,
		lastOutput: time.Now(),
	}
}

func (r *runner) printf(format string, args ...any) { fmt.Fprintf(r, format, args...) }

// Write prints the output of a program.
func (r *runner) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(p) > 0 {
		r.lastOutput = time.Now()
	}
	return r.out.Write(p)
}

func (r *runner) heading(text string) { r.printf("\n%s\n", text) }

// printResult prints a result.
func (r *runner) printResult(verdict, what string, took time.Duration) {
	r.printf("%-5s %-76s %7.1f s\n", verdict, what, took.Seconds())
}

// prepare installs the tools and builds haldir at the same time.
func (r *runner) prepare(ctx context.Context) error {
	var installErr, buildErr error
	var both sync.WaitGroup
	both.Go(func() { installErr = r.installTools(ctx) })
	both.Go(func() {
		buildErr = r.runTool(ctx, "go", "build", "-p="+parallelism, "-ldflags=-w", "-o", binary, "./cmd/haldir")
	})
	both.Wait()
	return cmp.Or(ctx.Err(), errors.Join(installErr, buildErr))
}

// installTools installs what it can, and records which tools are missing.
func (r *runner) installTools(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, "test/scripts/install-test-tools")
	if r.all {
		cmd.Args = append(cmd.Args, "all")
	}
	cmd.Stderr = r // has the reason for a failure
	err := cmd.Run()
	if err != nil {
		err = fmt.Errorf("installing packages: %w", err)
	}
	_, r.lacks.tools = findTools()
	return r.refuseIfStrict(errors.Join(err, r.lacks.tools))
}

// prepareGuests downloads the kernels of the test VMs.
func (r *runner) prepareGuests(ctx context.Context, kernels []string) error {
	for _, kernel := range kernels {
		if _, err := guest.Prepare(ctx, kernel, r.progress); err != nil {
			return err
		}
	}
	return nil
}

// progress prints the steps of preparing the test VM.
func (r *runner) progress(step string) { r.printf("      guest: %s\n", step) }

// runTool runs a program without cgo. It prints the program's stderr immediately, and its stdout only if
// the program fails.
func (r *runner) runTool(ctx context.Context, program string, args ...string) error {
	what := program + " " + strings.Join(args, " ")
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	var output bytes.Buffer
	cmd.Stdout = &output
	cmd.Stderr = r // shows installations and downloads
	started := time.Now()
	if err := cmd.Run(); err != nil {
		r.printResult("FAIL", what, time.Since(started))
		r.printf("%s", &output)
		return fmt.Errorf("%s: %w", what, err)
	}
	r.printResult("ok", what, time.Since(started))
	return nil
}
