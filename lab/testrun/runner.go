package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/lab/guest"
)

// binary is the haldir under test. It is in the module, so that go test ignores cached results after
// it has changed.
const binary = "bin/tested/haldir"

// runner runs make test or make test-all.
type runner struct {
	all      bool     // true for make test-all
	packages []string // all if empty
	noRights error    // why tests that need root cannot run on this machine's kernel; nil if they can
	out      io.Writer
	mu       sync.Mutex // guards out
	found    outcomes   // the results of all tests and chores so far
	chores   chores
}

func (r *runner) printf(format string, args ...any) { fmt.Fprintf(r, format, args...) }

// Write prints the output of a program.
func (r *runner) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.out.Write(p)
}

func (r *runner) heading(text string) { r.printf("\n%s\n", text) }

// printResult prints a result.
func (r *runner) printResult(verdict, what string, took time.Duration) {
	r.printf("%-5s %-76s %7.1f s\n", verdict, what, took.Seconds())
}

// prepare installs the tools and builds haldir at the same time.
func (r *runner) prepare(ctx context.Context) error {
	tools := "tools"
	if r.all {
		tools = "tools-all"
	}
	var installErr, buildErr error
	var both sync.WaitGroup
	both.Go(func() { installErr = r.runTool(ctx, "make", tools) })
	both.Go(func() {
		buildErr = r.runTool(ctx, "go", "build", "-p="+parallelism, "-ldflags=-w", "-o", binary, "./cmd/haldir")
	})
	both.Wait()
	return errors.Join(installErr, buildErr)
}

// fetchKernels downloads the kernels of the guests. It ignores errors, because starting a guest reports them.
func (r *runner) fetchKernels(ctx context.Context, kernels []string) {
	for _, kernel := range kernels {
		_, _ = guest.Prepare(ctx, kernel, r.progress)
	}
}

// progress prints the steps of preparing the guest.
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
