package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/daemon"
	"github.com/haldir-lb/haldir/internal/linux/privilege"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// drillStateCommand is a command that reads or changes what drills have stored on this node.
type drillStateCommand struct {
	output
	daemonFlags
}

// guardCommand is the hidden command that causes a fault and ends it.
const guardCommand = "internal-guard"

func newDrillGuard(out output) *cobra.Command {
	c := &drillStateCommand{output: out}
	cmd := &cobra.Command{
		Use:    guardCommand,
		Short:  "Cause a fault and end it on time (started by haldir drill)",
		Hidden: true,
		RunE: func(*cobra.Command, []string) error {
			signal.Ignore(syscall.SIGPIPE, syscall.SIGHUP)
			ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
			defer stop()
			go func() { // standard input ends when haldir drill does
				_, _ = io.Copy(io.Discard, os.Stdin)
				stop()
			}()
			const inheritedFiles = 1 // the lock that startGuard passes
			node := c.drillNode()
			attached := supervisor.Attach(inheritedFiles)
			return node.Guard(ctx.Done(), attached)
		},
	}
	return withFlags(cmd, c.addSocket, c.addStateDir)
}

func newDrillRestore(out output) *cobra.Command {
	c := &drillStateCommand{output: out}
	cmd := &cobra.Command{
		Use:   daemon.RestoreCommand,
		Short: "Clean up after a drill that was killed",
		Long: `Clean up after a drill whose processes were all killed. This ends the fault it left
behind, if there is one, and notes that in the drill's report.

You rarely need this command, because haldir does the same whenever it starts.`,
		Example: "  haldir drill restore",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := privilege.Check(); err != nil {
				return usage(err)
			}
			left, err := c.drillNode().Recover(cmd.Context())
			switch {
			case err != nil:
				return err
			case left.Fault == "":
				fmt.Fprintln(c.stdout, "nothing to restore: no drill has left a fault behind")
			default:
				began := left.Began.Local().Format(time.DateTime)
				fmt.Fprintf(c.stdout, "ended the fault left by the %s drill from %s\n", left.Fault, began)
			}
			return nil
		},
	}
	return withFlags(cmd, c.addSocket, c.addStateDir)
}

// startGuard starts the process that causes the fault and ends it.
func (c *drillCommand) startGuard(lock *os.File) (*supervisor.Detached, error) {
	args := []string{"drill", guardCommand, "--run-dir", c.runDir, "--state-dir", c.stateDir}
	if c.socket != "" {
		args = append(args, "--socket", c.socket)
	}
	return supervisor.Detach(daemon.RunningProgram, args, lock)
}
