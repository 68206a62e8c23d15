package guest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// needGuest skips the test unless a guest can be booted without downloading, or
// HALDIR_TEST_REQUIRE lists "guest".
func needGuest(t *testing.T) {
	t.Helper()
	testenv.Long(t)
	if testenv.Required("guest") {
		return
	}
	if _, err := exec.LookPath("qemu-system-x86_64"); err != nil {
		t.Skip("needs qemu-system-x86_64, or HALDIR_TEST_REQUIRE=guest to install it")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // prevents a download
	if _, err := guest.Prepare(ctx, "", nil); err != nil {
		t.Skipf("needs a guest kernel in the cache, or HALDIR_TEST_REQUIRE=guest to fetch it: %v", err)
	}
}

// program is a step that runs one of the programs of this test binary.
func program(t *testing.T, name string, change func(*guest.Step)) guest.Step {
	t.Helper()
	executable, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	s := guest.Step{
		Name: name,
		Args: []string{guest.Self(executable)},
		Env:  []string{programVariable + "=" + name},
	}
	if change != nil {
		change(&s)
	}
	return s
}

// outcome is the result and the output of a step.
type outcome struct {
	Stdout, Stderr string
	Result         guest.Result
}

// collectOutcomes collects the outcome of each step.
func collectOutcomes(o *guest.Options, outcomes map[string]*outcome) {
	var stdout, stderr bytes.Buffer
	o.Stdout = &stdout
	o.Stderr = &stderr
	o.OnResult = func(r guest.Result) {
		outcomes[r.Name] = &outcome{Stdout: stdout.String(), Stderr: stderr.String(), Result: r}
		stdout.Reset()
		stderr.Reset()
	}
}

func TestGuestRunsPrograms(t *testing.T) {
	needGuest(t)
	data := t.TempDir()
	if err := os.MkdirAll(filepath.Join(data, "sub"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(data, "sub/file"), []byte("from the host\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	outcomes := map[string]*outcome{}
	begin := make(chan struct{})
	close(begin)
	o := guest.Options{
		Files:    guest.Files{"/package/testdata": data},
		Env:      []string{"COMMON=common", "NO_COLOR=0"},
		Timeout:  time.Minute,
		Begin:    begin,
		Modules:  []string{"sch_tbf", "sch_sfq"},
		Progress: func(step string) { t.Log(step) },
	}
	collectOutcomes(&o, outcomes)
	bashErr := o.Files.AddProgram("bash")
	hasBash := bashErr == nil
	steps := []guest.Step{
		program(t, "ipvs", nil),
		program(t, "three", nil),
		program(t, "streams", nil),
		program(t, "much", nil),
		program(t, "suicide", nil),
		program(t, "orphan", nil),
		program(t, "processes", nil),
		program(t, "cpus", nil),
		program(t, "file", func(s *guest.Step) { s.Dir = "/package" }),
		program(t, "variables", func(s *guest.Step) { s.Env = append(s.Env, "NO_COLOR=1") }),
		program(t, "terminal", func(s *guest.Step) { s.Terminal = &guest.Terminal{Columns: 101, Rows: 33} }),
		program(t, "modules", nil),
		program(t, "links", nil),
		program(t, "modprobe", nil),
		program(t, "cpuinfo", nil),
		// The timeout lets Go's runtime start. Before that, SIGQUIT would end the program silently.
		program(t, "forever", func(s *guest.Step) { s.Timeout = 5 * time.Second }),
		{Name: "absent", Args: []string{"no-such-program"}},
	}
	if hasBash {
		steps = append(steps, guest.Step{Name: "bash", Args: []string{"bash", "-c", "echo $BASH_VERSINFO; exit 7"}})
	}
	results, err := guest.RunAll(t.Context(), o, steps)
	if err != nil {
		t.Fatal(err)
	}
	for i, r := range results {
		if r.Name != steps[i].Name {
			t.Errorf("result %d is of %s, want %s", i, r.Name, steps[i].Name)
		}
	}
	var numbers strings.Builder
	for i := range muchLines {
		fmt.Fprintf(&numbers, "line %d\n", i)
	}
	tests := map[string]outcome{
		"three":     {Result: guest.Result{Status: 3}},
		"streams":   {Stdout: "\x1b[1;32mgreen\x1b[0m\r\nbar 10%\rbar 99%\r\x00\xff", Stderr: "warning\n"},
		"much":      {Stdout: numbers.String()},
		"suicide":   {Result: guest.Result{Signal: syscall.SIGKILL}},
		"orphan":    {Stdout: "left true\n"},
		"processes": {Stdout: "0 alive\n1 alive\n"},
		"cpus":      {Stdout: "0-1\n"},
		"file":      {Stdout: "from the host\n"},
		"variables": {Stdout: "common 1 /root true false\n"},
		"terminal":  {Stdout: "&{101 33} <nil>\nwarning\n"},
		"links":     {Stdout: "added <nil>\nlo is up true\n"},
		"modprobe":  {Stdout: "<nil>\n"},
		"absent":    {Result: guest.Result{Problem: `exec: "no-such-program": executable file not found in $PATH`}},
	}
	for name, want := range tests {
		got := outcomes[name]
		want.Result.Name = name
		if got == nil {
			t.Errorf("%s: no outcome", name)
			continue
		}
		got.Result.Took = 0
		if diff := cmp.Diff(want, *got); diff != "" {
			t.Errorf("%s: unexpected outcome (-want +got)\n%s", name, diff)
		}
	}
	const heading = "IP Virtual Server version 1.2"
	got := outcomes["ipvs"]
	if !strings.HasPrefix(got.Stdout, heading) || got.Result.ExitStatus() != 0 {
		t.Errorf("/proc/net/ip_vs: %+v", got)
	}
	modules := outcomes["modules"].Stdout
	if !strings.Contains(modules, "sch_tbf ") || !strings.Contains(modules, "sch_sfq ") {
		t.Errorf("/proc/modules = %s, want %v", modules, o.Modules)
	}
	cpuinfo := outcomes["cpuinfo"].Stdout
	listsFeatures := strings.Contains(cpuinfo, " cx8 ")
	usesCmpxchg16b := strings.Contains(cpuinfo, " cx16 ")
	if !listsFeatures || usesCmpxchg16b {
		t.Errorf("/proc/cpuinfo = %s, want a kernel that does not use cmpxchg16b", cpuinfo)
	}
	forever := outcomes["forever"]
	timedOut := forever.Result.TimedOut && forever.Result.ExitStatus() == 124
	if !timedOut || !strings.Contains(forever.Stderr, "SIGQUIT") {
		t.Errorf("a program that exceeded its timeout: %+v, want it ended by SIGQUIT, with its goroutines on stderr",
			forever)
	}
	if !hasBash {
		return
	}
	got = outcomes["bash"]
	if got.Stdout == "\n" || got.Result.Status != 7 {
		t.Errorf("bash: %+v, want its version and status 7", got)
	}
}

func TestKernelPanicIsReportedWithItsLog(t *testing.T) {
	needGuest(t)
	steps := []guest.Step{program(t, "three", nil), program(t, "panic", nil)}
	results, err := guest.RunAll(t.Context(), guest.Options{Memory: 512}, steps)
	crashed := errors.Is(err, guest.ErrPanic) && strings.Contains(err.Error(), "sysrq triggered crash")
	if !crashed || !strings.Contains(err.Error(), "Call Trace") {
		t.Errorf("RunAll = %v, want ErrPanic, the reason and the log", err)
	}
	if len(results) != 1 || results[0].Status != 3 {
		t.Errorf("results = %+v, want that of the first program", results)
	}
}

func TestBootTimeout(t *testing.T) {
	needGuest(t)
	o := guest.Options{BootTimeout: 50 * time.Millisecond}
	steps := []guest.Step{program(t, "true", nil)}
	_, err := guest.RunAll(t.Context(), o, steps)
	if !errors.Is(err, guest.ErrBoot) || !strings.HasPrefix(err.Error(), "the VM didn't boot within 50ms") {
		t.Fatalf("RunAll = %v, want ErrBoot and the time", err)
	}
	if !strings.Contains(err.Error(), "\nQEMU emulator version ") {
		t.Errorf("RunAll = %v, want the version of QEMU", err)
	}
}

func TestCancelEndsTheGuest(t *testing.T) {
	needGuest(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	o := guest.Options{Memory: 512, OnStart: func(guest.Step) { cancel() }}
	forever := program(t, "forever", nil)
	o.Args = forever.Args
	o.Env = forever.Env
	if _, err := guest.Run(ctx, o); !errors.Is(err, context.Canceled) {
		t.Errorf("Run = %v, want context.Canceled", err)
	}
}

func TestRunNeedsAProgram(t *testing.T) {
	_, err := guest.Run(t.Context(), guest.Options{})
	if err == nil || !strings.Contains(err.Error(), "no program") {
		t.Errorf("Run = %v, want it to ask for a program", err)
	}
}

func TestOptionsThatNoGuestCanHave(t *testing.T) {
	tests := map[string]guest.Options{
		"little memory":     {Memory: 255},
		"negative CPUs":     {CPUs: -1},
		"negative time-out": {Timeout: -1},
		"one clock for two": {InstructionClock: true, CPUs: 2},
	}
	for name, o := range tests {
		_, err := guest.RunAll(t.Context(), o, nil)
		if err == nil || !strings.HasPrefix(err.Error(), "guest options: ") {
			t.Errorf("%s: RunAll = %v, want a refusal", name, err)
		}
	}
}
