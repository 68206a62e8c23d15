package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/lab/guest/internal/wire"
)

// Options configures the VM and its programs.
type Options struct {
	// Args, Dir and Terminal describe the program of Run, like the fields of a Step. RunAll ignores them.
	Args     []string
	Dir      string
	Terminal *Terminal

	Env     []string      // KEY=value; added to PATH, HOME and HALDIR_GUEST (the kernel's release)
	Timeout time.Duration // for each program; 0 means no limit

	Files  Files  // besides this executable (see Self) and the kernel modules
	Kernel string // series of the kernel; default DefaultKernel
	Memory int    // in MiB, at least 256; default 2048
	CPUs   int    // default 2
	// Modules lists kernel modules to load at boot, besides ip_vs and its schedulers. Others are loaded on demand.
	Modules []string
	// CoarseTimers lets timers expire only at a tick of the kernel, every 4 ms. That saves many interrupts and context
	// switches, which are slow under emulation.
	CoarseTimers bool
	// InstructionClock advances the VM's time by the instructions that it executes, and skips the time in which it is
	// idle. Its programs then cannot notice that the host is slow, busy or paused. It needs CPUs to be 1.
	InstructionClock bool
	// DoubleSpeed halves the time that InstructionClock counts for an instruction, for a VM that plays many hosts.
	DoubleSpeed bool
	// NoMemoryCgroup saves the kernel from accounting for every page. systemd then can't notice OOM kills.
	NoMemoryCgroup bool

	// BootTimeout limits the boot, with its repetitions; default 100 seconds. The time before Begin does not count.
	BootTimeout time.Duration
	// Begin delays the first program until the channel is closed. Until then the VM is prepared and booted with the
	// lowest priority, so that it does not disturb other programs. If Begin is nil, there is no delay, and the VM boots
	// with normal priority.
	Begin <-chan struct{}

	Stdout, Stderr io.Writer // get the programs' output immediately; nil discards it
	KernelLog      io.Writer // gets a verbose kernel log; if nil, the log is short after the boot
	Progress       Progress
	OnStart        func(Step)   // called when a step begins
	OnResult       func(Result) // called when a step has ended
}

// Step is one of several programs in the same VM. Its Timeout overrides that of Options, and its Env is added to that
// of Options.
type Step = wire.Step

// Terminal is the size of a terminal, in characters.
type Terminal = wire.Terminal

// Result is the result of a step.
type Result = wire.Result

// Errors of Run and RunAll wrap one of these, ErrUnprepared or the context's error.
var (
	ErrPanic   = errors.New("the VM's kernel panicked")
	ErrBoot    = errors.New("the VM didn't boot")
	ErrHung    = errors.New("guest hung")
	ErrStopped = errors.New("the VM stopped before its work was done")
	ErrClock   = errors.New("the VM's clock is wrong")
)

// Run is like RunAll for one program, that of Options.Args. An error means that the VM failed; the Result shows whether
// the program failed.
func Run(ctx context.Context, o Options) (Result, error) {
	if len(o.Args) == 0 {
		return Result{}, errors.New("guest options: no program in Args")
	}
	step := Step{Args: o.Args, Dir: o.Dir, Terminal: o.Terminal}
	results, err := RunAll(ctx, o, []Step{step})
	if err != nil {
		return Result{}, err
	}
	return results[0], nil
}

// RunAll boots a VM, runs several programs in it, one after another, and ends the VM. The programs share the state of
// the kernel. When a program ends, its remaining processes are killed. A Result shows whether a program failed. If the
// VM fails, RunAll returns the results so far, and an error.
func RunAll(ctx context.Context, o Options, steps []Step) (results []Result, err error) {
	return RunSeq(ctx, o, slices.Values(steps))
}

// RunSeq is like RunAll, but takes a step from the sequence only when the VM is ready for it. So several VMs can share
// one queue.
func RunSeq(ctx context.Context, o Options, steps iter.Seq[Step]) (results []Result, err error) {
	if o.Begin == nil {
		return runAll(ctx, o, steps)
	}
	background(func() { results, err = runAll(ctx, o, steps) })
	return results, err
}

func runAll(ctx context.Context, o Options, steps iter.Seq[Step]) ([]Result, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	progress := &reminder{progress: o.Progress}
	defer progress.stop()
	o.Progress = progress.begin
	kernel, err := Prepare(ctx, o.Kernel, o.Progress)
	if err != nil {
		return nil, err
	}

	// A file without a name disappears with this process, no matter how the process ends.
	initrd, err := os.CreateTemp("", "haldir-guest-")
	if err != nil {
		return nil, fmt.Errorf("creating the VM's image: %w", err)
	}
	defer initrd.Close()
	removeErr := os.Remove(initrd.Name())
	packErr := o.pack(initrd, kernel)
	if err := cmp.Or(removeErr, packErr); err != nil {
		return nil, fmt.Errorf("creating the VM's image: %w", err)
	}

	bootDeadline := sync.OnceValue(func() time.Time { return time.Now().Add(o.BootTimeout) })
	return untilBooted(func() (bool, []Result, error) {
		s := &session{options: o, steps: steps, kernel: kernel, bootDeadline: bootDeadline, booted: progress.stop}
		results, err := s.run(ctx, initrd)
		return s.ready, results, err
	})
}

// maxBootAttempts is the maximum number of attempts to boot a VM. Emulation sometimes fails; a broken kernel fails each
// time.
const maxBootAttempts = 3

// errBootTimeout is the ErrBoot for a VM that has used up Options.BootTimeout. Callers append the timeout to the
// message.
var errBootTimeout = fmt.Errorf("%w within", ErrBoot)

// untilBooted repeats boot if the kernel panics or QEMU ends before the VM is ready.
func untilBooted(boot func() (ready bool, results []Result, err error)) ([]Result, error) {
	for attempt := 1; ; attempt++ {
		ready, results, err := boot()
		guestFailed := errors.Is(err, ErrPanic) || errors.Is(err, ErrBoot)
		if ready || !guestFailed {
			return results, err
		}
		if attempt == maxBootAttempts || errors.Is(err, errBootTimeout) {
			return results, err // give up
		}
	}
}

func (o Options) withDefaults() (Options, error) {
	o.Memory = cmp.Or(o.Memory, 2048)
	o.CPUs = cmp.Or(o.CPUs, 2)
	o.BootTimeout = cmp.Or(o.BootTimeout, 100*time.Second)
	o.Stdout = cmp.Or(o.Stdout, io.Discard)
	o.Stderr = cmp.Or(o.Stderr, io.Discard)
	if o.OnStart == nil {
		o.OnStart = func(Step) {}
	}
	if o.OnResult == nil {
		o.OnResult = func(Result) {}
	}

	const minMemory = 256 // MiB
	anyNegative := o.CPUs < 0 || o.Timeout < 0 || o.BootTimeout < 0
	if o.Memory < minMemory || anyNegative {
		return o, fmt.Errorf("guest options: memory %d MiB (at least 256), %d CPUs, timeouts %v and %v (not negative)",
			o.Memory, o.CPUs, o.Timeout, o.BootTimeout)
	}
	if o.InstructionClock && o.CPUs != 1 {
		return o, fmt.Errorf("guest options: InstructionClock needs 1 CPU, not %d", o.CPUs)
	}
	return o, nil
}

// pack writes the initramfs.
func (o Options) pack(initrd *os.File, kernel Kernel) error {
	executable, err := os.Executable()
	if err != nil {
		return fmt.Errorf("finding this executable: %w", err)
	}
	files := Files{}
	maps.Copy(files, o.Files)
	if err := files.AddProgram("modprobe"); err != nil { // the VM's kernel and its init call it
		return err
	}
	o.Progress.begin("packing the VM's files")
	img, err := newImage(executable, kernel, files)
	if err != nil {
		return err
	}
	size, err := img.write(initrd)
	if err != nil {
		return err
	}

	// The archive and the unpacked files are in memory at the same time.
	const reserveMiB = 160
	sizeMiB := int(size >> 20)
	need := 2*sizeMiB + reserveMiB
	if o.Memory < need {
		return fmt.Errorf("files of %d MiB need a guest of at least %d MiB of memory, not %d", sizeMiB, need, o.Memory)
	}
	return nil
}
