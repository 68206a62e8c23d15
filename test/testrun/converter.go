package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"iter"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/haldir-lb/haldir/internal/lab/guest"
)

// converter turns the output of test binaries into events. The binaries run one after another.
type converter struct {
	ctx     context.Context
	program string // the path of test2json
	events  io.Writer
	begun   int            // the number of steps that have started in the current test VM
	cmd     *exec.Cmd      // test2json for the current package; nil between packages
	stdin   io.WriteCloser // the standard input of cmd
}

// buildTest2json builds Go's test2json in dir. "go tool" would ignore our flags and compile the standard library again.
func buildTest2json(ctx context.Context, dir string) (program string, err error) {
	program = filepath.Join(dir, "test2json")
	if out, err := exec.CommandContext(ctx, "go", "build", "-o", program, "cmd/test2json").CombinedOutput(); err != nil {
		return "", fmt.Errorf("building test2json: %w: %s", err, out)
	}
	return program, nil
}

// guestFunc runs steps in a new test VM.
type guestFunc func(iter.Seq[guest.Step]) ([]guest.Result, error)

// follow runs steps until the queue is empty. If the test VM ends early, the current package has failed, and the
// remaining packages run in a new test VM.
func (c *converter) follow(steps queue, run guestFunc, printf func(string, ...any)) error {
	for {
		c.begun = 0
		_, err := run(steps.take)
		if err == nil {
			return nil
		}
		if c.ctx.Err() != nil || c.begun == 0 { // interrupted, or the test VM failed before its first step
			return err
		}
		printf("The guest ended early; %d packages are left for a new one. %v\n", len(steps), err)
		const packageFailed = true
		c.finish(packageFailed, "their guest ended, for the reason above")
		if len(steps) == 0 {
			return nil
		}
	}
}

// begin starts test2json for the package of a step.
func (c *converter) begin(s guest.Step) {
	c.begun++
	cmd := exec.CommandContext(c.ctx, c.program, "-t", "-p", s.Name)
	cmd.Stdout = &wholeLines{to: c.events}
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "testrun: converting the output of the tests:", err)
		return
	}
	c.cmd, c.stdin = cmd, stdin
}

// Write receives the output of a test binary.
func (c *converter) Write(p []byte) (int, error) {
	if c.cmd != nil {
		_, _ = c.stdin.Write(p) // if test2json has ended, finish reports it
	}
	return len(p), nil
}

// end finishes the package of a step that has ended.
func (c *converter) end(result guest.Result) {
	why := ""
	if result.ExitStatus() > 1 { // status 1 only means that tests failed
		why = result.String()
	}
	packageFailed := result.ExitStatus() != 0
	c.finish(packageFailed, why)
}

// finish ends the events of the current package, if any. If the test binary did not end by itself, the parameter why
// gives the reason.
func (c *converter) finish(failed bool, why string) {
	if c.cmd == nil {
		return
	}
	// The byte \x16 marks a line of the testing package for test2json.
	if why != "" {
		// The empty name assigns the line to the package, not to the current test.
		fmt.Fprintf(c, "\n\x16=== NAME  \n%s%s\n", crashMark, why)
	}
	if failed {
		fmt.Fprint(c, "\x16FAIL\n")
	}
	_ = c.stdin.Close()
	err := c.cmd.Wait()
	interrupted := c.ctx.Err() != nil
	if err != nil && !interrupted {
		fmt.Fprintln(os.Stderr, "testrun: converting the output of the tests:", err)
	}
	c.cmd = nil
}

// wholeLines passes on only whole lines, so that several converters can write to one pipe.
type wholeLines struct {
	to      io.Writer
	pending bytes.Buffer
}

func (w *wholeLines) Write(p []byte) (int, error) {
	w.pending.Write(p)
	end := bytes.LastIndexByte(w.pending.Bytes(), '\n')
	if end < 0 {
		return len(p), nil
	}
	_, err := w.to.Write(w.pending.Next(end + 1))
	return len(p), err
}
