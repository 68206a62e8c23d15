// Package cli contains the commands of haldir: their flags, help texts and exit statuses. Each command is a type that
// holds its options. It asks other packages for a result, and package render for the text.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
)

// Run executes one command line and returns its exit status. The parameter release is the version of this program.
func Run(ctx context.Context, release string, args []string, stdout, stderr io.Writer) int {
	root := New(release, stdout, stderr)
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	var status *statusError
	switch {
	case err == nil:
		return exitDone
	case errors.As(err, &status):
		if status.err != nil {
			fmt.Fprintln(stderr, status.err)
		}
		return status.code
	}
	fmt.Fprintf(stderr, "haldir: %v (see %s --help)\n", err, cmd.CommandPath())
	return exitUsage
}

// New returns the command haldir with all its subcommands.
func New(release string, stdout, stderr io.Writer) *cobra.Command {
	out := output{stdout: stdout, stderr: stderr}
	root := &cobra.Command{
		Use:           "haldir",
		Short:         "Highly available load balancing with VRRP, IPVS and health checks",
		SilenceUsage:  true,
		SilenceErrors: true,
		Version:       release,
	}
	root.SetVersionTemplate("haldir {{.Version}}\n")
	root.SetOut(stdout)
	root.SetErr(stderr)
	root.AddCommand(
		newRun(out), newCheck(out), newReload(out), newRollback(out), newConfirm(out), newUpgrade(out), newStatus(out, release),
		newFailover(out), newFailback(out), newMaintenance(out), newPairing(out), newEvents(out), newDrill(out, release),
		newRealserver(out), newDoctor(out), newARP(out), newTrace(out), newCleanup(out), newImport(out), newLab(out), newVersion(out, release),
		newConnections(out), newZero(out), newSpeaker(out), newDirector(out, release), newChecker(out), newSuccessor(out),
	)
	root.AddCommand(newOrders(out)...)
	explain(root)
	root.SetFlagErrorFunc(explainFlag)
	return root
}

// interruptible returns a context that also ends when this process is interrupted or terminated.
func interruptible(ctx context.Context) (context.Context, context.CancelFunc) {
	return signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
}
