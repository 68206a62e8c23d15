package main

import (
	"context"
	"errors"
	"io"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"
	"gotest.tools/gotestsum/testjson"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/test/guesttest"
)

// basePrograms are the programs of a bare Debian that tests run. A test VM gets them, and testenv.Tools.
var basePrograms = []string{
	"/bin/sh", "bash", "cat", "chmod", "choom", "cp", "date", "env", "false", "grep", "head", "id", "ln", "mkdir",
	"mount", "mv", "nsenter", "rm", "setpriv", "setsid", "sleep", "sort", "tail", "touch", "true", "unshare",
	"base64", "sha256sum", "tar",
}

// longPrograms are also copied for the long tests.
var longPrograms = []string{
	"install", "curl", "nginx", "haproxy", "keepalived", "vsftpd",
	"bird", "birdc", "/usr/lib/frr/zebra", "/usr/lib/frr/bfdd", "/usr/lib/frr/bgpd",
}

// iptablesExtensions matches the directory with the libraries that iptables loads at run time.
const iptablesExtensions = "/usr/lib/*/xtables"

// guestCPUs is one, because QEMU 7.2 can hang a test VM with several. The kernel changes its own code with the help of
// a temporary breakpoint, for example when a test adds the first rule to a hook. If another processor is translating
// that code at the moment, QEMU keeps the breakpoint forever.
const guestCPUs = 1

// inGuest runs tests in test VMs with a kernel of this series, always without the race detector.
type inGuest struct {
	kernel string
	short  bool
	guests int // how many test VMs share the packages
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
	env := append(guest.Environment(), "HALDIR_BINARY=/data/haldir")
	env = append(env, r.seeds...)
	if r.lacks.rights != nil || r.lacks.tools != nil {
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

	kernel, err := guest.Prepare(ctx, g.kernel, r.progress)
	if err != nil {
		return nil, err
	}
	r.progress("building the tests")
	steps, testFiles, err := g.buildTests(ctx, tests, dir)
	if err != nil {
		return nil, err
	}
	test2json, err := buildTest2json(ctx, dir)
	if err != nil {
		return nil, err
	}
	maps.Copy(files, testFiles)
	for i := range steps {
		steps[i].Env = []string{requiredInGuest()}
	}
	options := guest.Options{
		Kernel:           g.kernel,
		CPUs:             guestCPUs,
		CoarseTimers:     true,
		InstructionClock: true,
		NoMemoryCgroup:   true,
		Files:            files,
		Env:              env,
		Timeout:          packageTimeout,
	}

	r.progress("booting Linux " + kernel.Release)
	events, output := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		ended <- g.share(ctx, r, options, test2json, newQueue(steps), output)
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

// share runs the steps in the test VMs, and writes the events of their tests. If one test VM does not boot, all end.
func (g inGuest) share(
	ctx context.Context, r *runner, options guest.Options, test2json string, steps queue, events io.Writer,
) error {
	running, ctx := errgroup.WithContext(ctx)
	for range min(g.guests, len(steps)) {
		c := &converter{ctx: ctx, program: test2json, events: events}
		own := options
		own.Stdout = c
		own.Stderr = c
		own.OnStart = c.begin
		own.OnResult = c.end
		runGuest := func(steps iter.Seq[guest.Step]) ([]guest.Result, error) { return guest.RunSeq(ctx, own, steps) }
		running.Go(func() error { return c.follow(steps, runGuest, r.printf) })
	}
	return running.Wait()
}

// programFiles returns the files of haldir and of the other programs that the tests run.
func (g inGuest) programFiles() (guest.Files, error) {
	files := guest.Files{"/data/haldir": binary}
	folders, _ := filepath.Glob(iptablesExtensions) // the pattern is valid
	for _, folder := range folders {
		files[folder] = folder
	}
	tools, _ := findTools() // a test skips without its tool
	programs := slices.Concat(basePrograms, tools)
	if !g.short {
		programs = append(programs, longPrograms...)
	}
	for _, program := range programs {
		if err := files.AddProgram(program); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// buildTests builds the test binaries in dir. It returns a step for each package, and the files that the steps need.
func (g inGuest) buildTests(ctx context.Context, tests []name, dir string) ([]guest.Step, guest.Files, error) {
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
			steps[i], err = guesttest.Step(buildCtx, nil, packageFiles[i], pkg, buildDir, flags)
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
