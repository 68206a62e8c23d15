package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/linux/privilege"
	"github.com/haldir-lb/haldir/test/guesttest"
)

const usage = `usage: %[1]s [flags] -- PROGRAM [ARGUMENT...]
       %[1]s [flags] -test PACKAGE [-test PACKAGE...] [-- TEST-FLAG...]
       %[1]s -prepare
Run a program, or the tests of Go packages, on a guest kernel with ip_vs. PROGRAM is copied
to the guest with its libraries; if this machine has no such file, it is a path in the guest.
The exit status is that of the program, 1 if a test failed, 2 for wrong usage, 3 if the guest
failed, 130 after an interrupt.
`

// The exit statuses of run, besides those of the program.
const (
	statusFailed      = 1
	statusUsage       = 2
	statusGuest       = 3
	statusInterrupted = 130
)

// command is a parsed command line.
type command struct {
	name               string
	options            guest.Options
	packages           []string
	prepare, kernelLog bool
}

// run runs the command line of guestrun, and returns the exit status. args[0] is the name of the command in messages.
func run(ctx context.Context, args []string, stdout, stderr *os.File) int {
	c := &command{
		name: args[0],
		options: guest.Options{
			Env:      guest.Environment(),
			Files:    guest.Files{},
			Stdout:   stdout,
			Stderr:   stderr,
			Terminal: guest.TerminalOf(stdout),
			Progress: func(step string) { fmt.Fprintln(stderr, "guest:", step) },
		},
	}
	flags := c.flags()
	if err := flags.Parse(args[1:]); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return 0
		}
		return statusUsage
	}
	if c.kernelLog {
		c.options.KernelLog = stderr
	}

	var status int
	var err error
	switch {
	case c.prepare:
		if privilege.TryNamespaces() != nil || guest.Needed(ctx) {
			_, err = guest.Prepare(ctx, c.options.Kernel, c.options.Progress)
		}
	case len(c.packages) > 0:
		status, err = c.runTests(ctx, flags.Args())
	case flags.NArg() > 0:
		argv := flags.Args()
		status, err = c.runProgram(ctx, argv[0], argv[1:])
	default:
		flags.Usage()
		return statusUsage
	}

	switch {
	case ctx.Err() != nil:
		return statusInterrupted
	case err != nil:
		fmt.Fprintf(stderr, "%s: %v\n", c.name, err)
		return statusGuest
	}
	return status
}

func (c *command) flags() *flag.FlagSet {
	o := &c.options
	flags := flag.NewFlagSet(c.name, flag.ContinueOnError)
	flags.SetOutput(o.Stderr)
	flags.Usage = func() {
		fmt.Fprintf(o.Stderr, usage, c.name)
		flags.PrintDefaults()
	}

	addFile := func(s string) error {
		guestPath, hostPath, ok := strings.Cut(s, "=")
		if !ok {
			return errors.New("not GUEST=HOST")
		}
		o.Files[guestPath] = hostPath
		return nil
	}
	flags.Func("file", "`GUEST=HOST`: copy a file or directory of the host to the guest (repeatable)", addFile)
	flags.Func("with", "`PROGRAM` of the host to copy to the guest with its libraries (repeatable)", o.Files.AddProgram)
	addVariable := func(s string) error {
		if !strings.Contains(s, "=") {
			return errors.New("not KEY=VALUE")
		}
		o.Env = append(o.Env, s)
		return nil
	}
	flags.Func("env", "`KEY=VALUE` in the environment of the program or the tests (repeatable)", addVariable)

	addPackage := func(s string) error {
		looksLikePath := filepath.IsAbs(s) || strings.HasPrefix(s, ".")
		info, err := os.Stat(s)
		if err == nil && info.IsDir() && !looksLikePath {
			s = "./" + s // otherwise go takes it for an import path
		}
		c.packages = append(c.packages, s)
		return nil
	}
	flags.Func("test",
		"`PACKAGE` directory whose tests to build and run in the guest (repeatable; all run in one guest)", addPackage)

	flags.StringVar(&o.Dir, "C", "", "working `directory` of the program in the guest")
	flags.StringVar(&o.Kernel, "kernel", guest.DefaultKernel,
		"`series` of the kernel, 5.10, 6.1 or 6.12, or a release of Debian, such as 6.1.0-59")
	flags.IntVar(&o.Memory, "memory", 0, "memory of the guest in `MiB` (default 2048)")
	flags.IntVar(&o.CPUs, "cpus", 0, "`number` of CPUs of the guest (default 2)")
	flags.BoolVar(&o.InstructionClock, "instruction-clock", false,
		"advance the guest's time by 4 ns for each instruction; needs -cpus 1")
	flags.BoolVar(&o.DoubleSpeed, "double-speed", false, "with -instruction-clock, count 2 ns for each instruction")
	flags.DurationVar(&o.Timeout, "timeout", 10*time.Minute,
		"end the program, or the tests of a package, after this time; 0 means no limit")
	flags.BoolVar(&c.prepare, "prepare", false,
		"only install and download what a guest needs, and only if ip_vs or the rights for namespaces are missing")
	flags.BoolVar(&c.kernelLog, "kernel-log", false, "show the guest's kernel log")
	return flags
}

// runProgram runs one program, and returns its exit status.
func (c *command) runProgram(ctx context.Context, name string, args []string) (int, error) {
	o := c.options
	path, err := guest.LookProgram(name)
	onHost := err == nil && isFile(path)
	if onHost {
		if err := o.Files.AddProgram(path); err != nil {
			return 0, err
		}
		name = path
	}
	o.Args = append([]string{name}, args...)
	result, err := guest.Run(ctx, o)
	endedAbnormally := result.Problem != "" || result.TimedOut || result.Signal != 0
	if endedAbnormally {
		fmt.Fprintf(o.Stderr, "%s: %s: %s\n", c.name, name, result)
	}
	return result.ExitStatus(), err
}

// runTests builds the tests of all packages, runs them in one VM and prints each result like go test. It returns the
// exit status.
func (c *command) runTests(ctx context.Context, flags []string) (status int, err error) {
	o := c.options
	dir, err := os.MkdirTemp("", "haldir-guest-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)

	var steps []guest.Step
	for i, pkg := range c.packages {
		buildDir := filepath.Join(dir, strconv.Itoa(i))
		step, err := guesttest.Step(ctx, o.Progress, o.Files, pkg, buildDir, flags)
		if errors.Is(err, guesttest.ErrNoTests) {
			fmt.Fprintf(o.Stdout, "?   \t%s\t[no test files]\n", pkg)
			continue
		}
		if err != nil {
			return 0, err
		}
		steps = append(steps, step)
	}

	o.OnStart = func(s guest.Step) { fmt.Fprintln(o.Stdout, "=== guest", s.Name) }
	o.OnResult = func(r guest.Result) {
		if r.ExitStatus() == 0 {
			fmt.Fprintf(o.Stdout, "ok  \t%s\t%.3fs\n", r.Name, r.Took.Seconds())
			return
		}
		status = statusFailed
		fmt.Fprintf(o.Stdout, "FAIL\t%s\t%.3fs\t%s\n", r.Name, r.Took.Seconds(), r)
	}
	if len(steps) > 0 {
		_, err = guest.RunAll(ctx, o, steps)
	}
	return status, err
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}
