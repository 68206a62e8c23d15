package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// labTimeout limits how long a lab may run in a QEMU VM.
const labTimeout = 30 * time.Minute

func newLab(out output) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lab",
		Short: "Try out failover in a test cluster on this machine",
		Long: `Try out failover without any servers. The lab builds nodes, real servers, a router and
a client in network namespaces on this machine, causes faults, and shows what happened
to the client's requests.

If you lack the privileges for network namespaces, or the lab needs IPVS and this kernel
has none, it runs in a QEMU VM instead. As root on Debian, haldir installs what the VM
needs.`,
		Example: "  haldir lab demo\n  haldir lab run failover.toml",
	}
	cmd.AddCommand(newLabDemo(out), newLabRun(out), &cobra.Command{
		Use:    lab.ProxyCommand + " SETTINGS",
		Short:  "A stand-in for a proxy, started by haldir lab demo",
		Hidden: true,
		RunE:   func(cmd *cobra.Command, args []string) error { return lab.RunProxy(cmd.Context(), args[0]) },
	})
	return cmd
}

// guestLab is a lab that runs in a QEMU VM.
type guestLab struct {
	reason   error    // why the lab cannot run on this kernel
	args     []string // the arguments for this program in the VM
	files    guest.Files
	modules  []string // see guest.Options
	ownClock bool     // the VM counts instructions, so that a slow host cannot make haldir miss its timers
	progress guest.Progress
	stdout   io.Writer
	stderr   io.Writer
	onStart  func()          // called when the VM has booted; may be nil
	report   io.Writer       // receives the content of the VM's file labReport; may be nil
	begin    <-chan struct{} // closed to start the lab; if nil, the lab starts at once
	started  bool            // set by the method run once the VM has booted and started the lab
}

// announce prints why the lab needs a VM.
func (l *guestLab) announce(w io.Writer) {
	fmt.Fprintf(w, "Using an emulated VM (QEMU), because %v.\n", l.reason)
}

// showVMProgress prints a step of the VM's preparation.
func showVMProgress(step string) { fmt.Fprintln(os.Stderr, "VM:", step) }

func (l *guestLab) run(ctx context.Context) error {
	results, err := l.runGuest(ctx)
	if errors.Is(err, guest.ErrUnprepared) {
		err = fmt.Errorf("%w\nThe lab needs a VM%s", err, phrase.Remedy(guestRemedy(os.Args...)))
	}
	switch {
	case errors.Is(err, context.Canceled):
		return &statusError{code: exitProblem}
	case err != nil && labRights() != nil && !l.started:
		return usage(err)
	case err != nil:
		return err
	case results[0].ExitStatus() != 0:
		return &statusError{code: results[0].ExitStatus()}
	}
	return nil
}

// runGuest boots the VM. The first result is that of the lab.
func (l *guestLab) runGuest(ctx context.Context) ([]guest.Result, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("finding the haldir binary: %w", err)
	}
	command := append([]string{guest.Self(self)}, l.args...)
	steps := []guest.Step{{Args: command}}
	if l.report != nil {
		if err := l.files.AddProgram("cat"); err != nil { // as on arm64
			return nil, fmt.Errorf("%w: %w", guest.ErrUnprepared, err)
		}
		steps = append(steps, guest.Step{Name: labReport, Args: []string{"cat", labReport}})
	}

	return guest.RunAll(ctx, l.options(), steps)
}

func (l *guestLab) options() guest.Options {
	// OnStart redirects the output for the step that prints the report.
	type redirectable struct{ io.Writer }
	out := &redirectable{l.stdout}
	errOut := &redirectable{l.stderr}
	return guest.Options{
		CPUs:             1, // QEMU 7.2 can hang a VM with several, when its kernel patches its own code
		InstructionClock: l.ownClock,
		CoarseTimers:     l.ownClock,
		Env:              guest.Environment(),
		Files:            l.files,
		Modules:          l.modules,
		Begin:            l.begin,
		Stdout:           out,
		Stderr:           errOut,
		Progress:         l.progress,
		Timeout:          labTimeout,
		OnStart: func(step guest.Step) {
			if l.onStart != nil && !l.started {
				l.onStart()
			}
			l.started = true
			if step.Name == labReport { // a failed demonstration writes no report
				out.Writer = l.report
				errOut.Writer = io.Discard
			}
		},
	}
}

// labFile and labReport are paths in the VM: the description of the lab, and the report that the lab writes.
const (
	labFile   = "/lab.toml"
	labReport = "/lab.gob"
)

// labArguments returns the arguments of this command, with the name of the lab's file replaced by its path in the
// VM.
func labArguments(file string) []string {
	args := slices.Clone(os.Args[1:])
	for i, arg := range args {
		if arg == file {
			args[i] = labFile
		}
	}
	return args
}
