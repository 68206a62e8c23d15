package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"
	"gotest.tools/gotestsum/testjson"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/lab/guest"
)

// guestPrograms are copied to the guest, where tests always run without the race detector.
var (
	guestPrograms = []string{
		"ipvsadm", "ip", "nft",
		"bash", "nsenter", "mount", "mkdir", "cp", "ln", // a host of package testsite boots with these
	}
	// otherDaemons are only for long tests.
	otherDaemons = []string{"keepalived", "bird", "birdc", "/usr/lib/frr/zebra", "/usr/lib/frr/bfdd", "/usr/lib/frr/bgpd"}
	guestEnv     = []string{"HALDIR_BINARY=/data/haldir", "HALDIR_TEST_REQUIRE=root,ipvs,ipvsadm,vlan"}
)

// hostPrograms are also copied for the short tests that usually run on this machine's kernel.
var hostPrograms = []string{
	"/bin/sh", "cat", "chmod", "choom", "date", "env", "false", "grep", "head", "id", "iptables-legacy-restore",
	"iptables-nft", "mv", "rm", "setpriv", "setsid", "sleep", "sort", "sysctl", "tail", "touch", "true", "unshare",
}

// machinePrograms are also copied for the long tests, which follow the manual on machines with a shell.
var machinePrograms = []string{"cat", "tail", "sleep", "sysctl", "curl", "nginx", "haproxy"}

// firewallPrograms are also copied for both kinds, with the folder of the extensions that they load at run time.
var firewallPrograms = []string{"iptables", "iptables-nft-restore", "ip6tables-nft-restore"}

const iptablesExtensions = "/usr/lib/*/xtables"

// guestCPUs is one, because QEMU 7.2 can hang a guest with several. The kernel changes its own code with the help of a
// temporary breakpoint, for example when a test adds the first rule to a hook. If another processor is translating that
// code at the moment, QEMU keeps the breakpoint for ever.
const guestCPUs = 1

// inGuest runs tests in a guest with a kernel of this series.
type inGuest struct {
	kernel  string
	short   bool
	forHost bool // the guest also runs the tests for which this machine lacks the rights
}

func (g inGuest) run(ctx context.Context, r *runner, tests []name) (*testjson.Execution, error) {
	dir, err := os.MkdirTemp("", "haldir-testrun-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)

	files, err := g.programFiles()
	if err != nil {
		return nil, err
	}
	env := append(guest.Environment(), guestEnv...)
	if g.forHost {
		env = append(env, testenv.ForHostVariable+"=1")
	}
	if !g.short { // the short tests do not run the last release
		const guestPath = "/data/last-release"
		program := filepath.Join(dir, "last-release")
		err := testenv.BuildLastRelease(ctx, program)
		switch {
		case err == nil:
			files[guestPath] = program
			env = append(env, testenv.ReleaseVariable+"="+guestPath)
		case !errors.Is(err, testenv.ErrNoRelease): // without the release, the tests that need it skip
			return nil, err
		}
	}

	steps, testFiles, err := g.buildTests(ctx, r.progress, tests, dir)
	if err != nil {
		return nil, err
	}
	maps.Copy(files, testFiles)

	// Go compiles this tool at its first use. Do that before the guest starts.
	test2json, err := exec.CommandContext(ctx, "go", "tool", "-n", "test2json").Output()
	if err != nil {
		return nil, fmt.Errorf("building test2json: %w", err)
	}
	events, output := io.Pipe()
	c := &converter{
		ctx:     ctx,
		program: strings.TrimSpace(string(test2json)),
		events:  output,
	}
	options := guest.Options{
		Kernel:           g.kernel,
		CPUs:             guestCPUs,
		CoarseTimers:     true,
		InstructionClock: true,
		Files:            files,
		Env:              env,
		Timeout:          packageTimeout,
		Stdout:           c,
		Stderr:           c,
		Progress:         r.progress,
		OnStart:          c.begin,
		OnResult:         c.end,
	}
	runGuest := func(steps []guest.Step) ([]guest.Result, error) {
		return guest.RunAll(ctx, options, steps)
	}

	ended := make(chan error, 1)
	go func() {
		ended <- c.follow(steps, runGuest, r.printf)
		output.Close()
	}()
	e, scanErr := testjson.ScanTestOutput(testjson.ScanConfig{
		Stdout:  events,
		Handler: r.show(),
		Stop:    func() { _ = events.Close() },
	})
	guestErr := <-ended
	return e, errors.Join(scanErr, guestErr)
}

// programFiles returns the files of haldir and of the other programs that the tests run.
func (g inGuest) programFiles() (guest.Files, error) {
	files := guest.Files{"/data/haldir": binary}
	programs := guestPrograms
	if g.forHost {
		programs = slices.Concat(programs, hostPrograms)
	}
	if !g.short {
		programs = slices.Concat(programs, otherDaemons, machinePrograms)
	}
	if g.forHost || !g.short {
		programs = slices.Concat(programs, firewallPrograms)
		folders, _ := filepath.Glob(iptablesExtensions) // the pattern is valid
		for _, folder := range folders {
			files[folder] = folder
		}
	}
	for _, program := range programs {
		if err := files.AddProgram(program); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// buildTests builds the test binaries in dir. It returns a step for each package, and the files that the steps need.
func (g inGuest) buildTests(
	ctx context.Context, progress guest.Progress, tests []name, dir string,
) ([]guest.Step, guest.Files, error) {
	packages := byPackage(tests)
	steps := make([]guest.Step, len(packages))
	packageFiles := make([]guest.Files, len(packages)) // one map for each package, because they are built concurrently
	building, buildCtx := errgroup.WithContext(ctx)
	building.SetLimit(2 * runtime.NumCPU()) // linkers need much memory
	for i, list := range packages {
		pkg := list[0].pkg
		flags := []string{"-test.v=test2json", "-test.run=" + pattern(list...)}
		if g.short {
			flags = append(flags, "-test.short")
		}
		packageFiles[i] = make(guest.Files)
		building.Go(func() (err error) {
			buildDir := filepath.Join(dir, strconv.Itoa(i))
			steps[i], err = guest.TestStep(buildCtx, progress, packageFiles[i], pkg, buildDir, flags)
			return err
		})
	}
	if err := building.Wait(); err != nil {
		return nil, nil, err
	}

	files := make(guest.Files)
	for _, more := range packageFiles {
		maps.Copy(files, more)
	}
	return steps, files, nil
}

// byPackage groups tests by their package. The tests must be sorted.
func byPackage(tests []name) [][]name {
	var groups [][]name
	for i, t := range tests {
		firstOfPackage := i == 0 || tests[i-1].pkg != t.pkg
		if firstOfPackage {
			groups = append(groups, nil)
		}
		last := len(groups) - 1
		groups[last] = append(groups[last], t)
	}
	return groups
}

// converter turns the output of test binaries into events. The binaries run one after another.
type converter struct {
	ctx     context.Context
	program string // the path of test2json
	events  io.Writer
	begun   int            // the number of steps that have started in the current guest
	cmd     *exec.Cmd      // test2json for the current package; nil between packages
	stdin   io.WriteCloser // the standard input of cmd
}

// guestFunc runs steps in a new guest.
type guestFunc func([]guest.Step) ([]guest.Result, error)

// follow runs all steps. If the guest ends early, the current package has failed, and the remaining
// packages run in a new guest.
func (c *converter) follow(steps []guest.Step, run guestFunc, printf func(string, ...any)) error {
	for {
		c.begun = 0
		_, err := run(steps)
		if err == nil {
			return nil
		}
		if c.ctx.Err() != nil || c.begun == 0 { // interrupted, or the guest failed before its first step
			return err
		}
		steps = steps[c.begun:]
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
	cmd.Stdout = c.events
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
