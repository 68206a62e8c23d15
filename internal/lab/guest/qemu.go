package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/lab/emulation"
	"github.com/haldir-lb/haldir/internal/lab/guest/internal/wire"
)

// logLines is the number of lines of the kernel log in an error.
const logLines = 80

// panicIfStuck ends a VM whose processor has been stuck in the kernel for a minute, which is twice the threshold.
const panicIfStuck = "softlockup_panic=1 watchdog_thresh=30"

// The additional file descriptors of QEMU.
const (
	consoleFD = "/dev/fd/3"
	initrdFD  = "/dev/fd/4"
)

// qemuCommand returns QEMU's command line. QEMU's stdin carries the steps, and its stdout carries the frames.
func (o Options) qemuCommand(kernel Kernel) []string {
	verbosity := "loglevel=7" // shows where a boot hangs; the init process lowers it
	if o.KernelLog != nil {
		verbosity = "ignore_loglevel"
	}
	clock := o.clock()
	kernelParameters := []string{
		// A panic resets the machine, and -no-reboot then ends QEMU. The console stays on during a
		// suspension, so that it shows such a panic. The root is a ramfs, because a tmpfs is limited to
		// half of the memory.
		"console=ttyS0 earlyprintk=ttyS0 no_console_suspend panic=-1 rootfstype=ramfs",
		verbosity, emulation.KernelParameters, panicIfStuck, clock.tscParameter(),
		wire.MarkVariable + "=" + kernel.Release,
		wire.ModulesVariable + "=" + strings.Join(o.Modules, ","),
	}
	if o.CoarseTimers {
		kernelParameters = append(kernelParameters, emulation.CoarseTimers)
	}
	if o.NoMemoryCgroup {
		kernelParameters = append(kernelParameters, emulation.NoMemoryCgroup)
	}
	command := []string{
		qemuProgram, "-nodefaults", "-no-user-config", "-display", "none", "-no-reboot",
		"-machine", "q35", "-cpu", emulation.Processor,
		"-smp", strconv.Itoa(o.CPUs), "-m", strconv.Itoa(o.Memory),
		"-chardev", "stdio,id=frames,signal=off",
		"-device", "virtio-serial-pci", "-device", "virtserialport,chardev=frames",
		"-chardev", "file,id=console,path=" + consoleFD, "-serial", "chardev:console",
		"-kernel", kernel.Image, "-initrd", initrdFD,
		"-append", strings.Join(kernelParameters, " "),
	}
	return append(command, clock.qemuFlags...)
}

// qemuVersion returns a line with the version of QEMU, for an error.
func qemuVersion(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	out, err := run(ctx, "", qemuProgram, "--version")
	if err != nil {
		return "the version of QEMU is unknown: " + err.Error()
	}
	version, _, _ := strings.Cut(out, "\n")
	return version
}

// machine is one run of QEMU.
type machine struct {
	argv      []string
	initrd    *os.File
	log       strings.Builder // the kernel log; valid after run
	stderr    strings.Builder // QEMU's messages; valid after run
	kernelLog io.Writer       // also gets the whole log; may be nil
	process   *os.Process     // QEMU; nil until run has started it
}

// run starts QEMU, and ends it when ctx is done or converse returns. It returns the error of
// converse, after QEMU has ended.
func (m *machine) run(ctx context.Context, converse func(steps io.Writer, frames io.Reader) error) error {
	console, consoleWriter, err := os.Pipe()
	if err != nil {
		return fmt.Errorf("starting QEMU: %w", err)
	}
	defer console.Close()
	cmd := exec.CommandContext(ctx, m.argv[0], m.argv[1:]...)
	cmd.Stderr = &m.stderr
	cmd.ExtraFiles = []*os.File{consoleWriter, m.initrd}
	isolate(cmd)

	// QEMU ends with the thread that starts it.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	stdin, inErr := cmd.StdinPipe()
	frames, outErr := cmd.StdoutPipe()
	startErr := cmd.Start()
	consoleWriter.Close()
	if err := errors.Join(inErr, outErr, startErr); err != nil {
		return fmt.Errorf("starting QEMU: %w", err)
	}
	m.process = cmd.Process

	callersLog := cmp.Or(m.kernelLog, io.Discard)
	logs := io.MultiWriter(&m.log, callersLog)
	var logging sync.WaitGroup
	logging.Go(func() { _, _ = io.Copy(logs, console) })
	err = converse(stdin, frames)
	_ = cmd.Process.Kill()
	_ = cmd.Wait() // converse returns the reason if QEMU ended by itself
	logging.Wait()
	return err
}
