package cli

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// drainPollInterval is how often a command reads the connections or the server for which it waits.
	drainPollInterval = 500 * time.Millisecond
	// takeoverTimeout is how long a drain waits for this node to replace a master that no longer answers.
	takeoverTimeout = 15 * time.Second
)

func newDrain(out output) *cobra.Command {
	c := &overrideCommand{output: out}
	var timeout time.Duration
	var noWait bool
	cmd := &cobra.Command{
		Use:   "drain" + serverArguments,
		Short: "Take a real server out once its connections finish",
		Long: `Stop sending new connections to a real server, wait for the open ones to finish, and then
remove it. The drain carries on if you press Ctrl-C, and the server stays out across
restarts and reloads until you run haldir undrain.` +
			machineHelp + quorumHelp + pairKeyHelp + `

Persistent clients are sent elsewhere too, unless you've set
expire_quiescent_template = false. See docs/reference/pair.md#draining-a-real-server for details.

Exit status:
  0  the server was removed or, with --no-wait, is draining
  1  refused, someone else ended the drain, the other node is running but
     unreachable, or (with SERVICE) the timeout cut connections
  2  unknown address (without SERVICE); nothing was changed`,
		Example: `  haldir drain 192.0.2.11 --reason 'new kernel'
  haldir drain web rs1 --timeout 1h --no-wait`,
	}
	cmd.Flags().DurationVar(&timeout, "timeout", 0,
		"cut what's left after this long, or never if negative (default: the service's drain setting)")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "start the drain and return immediately")
	return c.withServers(cmd, func(ctx context.Context) error {
		c.order.Timeout = api.MillisecondsOf(timeout)
		if timeout == 0 && cmd.Flags().Changed("timeout") {
			c.order.Timeout = api.MillisecondsOf(time.Microsecond) // zero would mean the drain time of the service
		}
		if noWait {
			return c.sendAndPrint(ctx)
		}
		return c.drain(ctx)
	})
}

// drain starts the drains of all servers together, and waits until each has ended.
func (c *overrideCommand) drain(ctx context.Context) error {
	ctx, stop := interruptible(ctx)
	defer stop()
	servers, err := c.send(ctx)
	if err != nil {
		return err
	}
	for i, ordered := range servers {
		servers[i], err = c.awaitDrain(ctx, ordered)
		if err != nil {
			return err
		}
		servers[i].Changed = ordered.Changed
		servers[i].Others = ordered.Others
		servers[i].WasNeeded = ordered.WasNeeded
	}
	// A machine often has a connection without an end, which must not stop each deployment.
	success := c.wholeMachine || !cutAtDeadline(servers[0].Draining())
	return cmp.Or(c.printServers(servers, render.Drained), failUnless(success))
}

// cutAtDeadline reports whether a drain may have cut connections itself. If it ends earlier, a failed check cut them.
func cutAtDeadline(d *api.Override) bool {
	return (d.Left > 0 || d.Uncounted) && timedOut(d)
}

func timedOut(d *api.Override) bool { return !d.Until.IsZero() && !d.Ended.Before(d.Until) }

// awaitDrain shows the progress of a drain until it ends, and returns the last state of its server.
func (c *overrideCommand) awaitDrain(ctx context.Context, server api.Server) (api.Server, error) {
	defer showProgress(c.stderr, "")
	name := server.Service + " " + server.Label()
	var peak uint32        // the largest number of connections so far
	var persistent uint32  // the persistent clients at the last reading before the end
	var informed time.Time // when the node with the connections last answered
	for pause := time.Duration(0); ; pause = drainPollInterval {
		d := server.Draining()
		missed := render.Missed(server.Others)
		switch {
		case d == nil:
			return server, fmt.Errorf("another user ended the drain of %s", name)
		case !d.Ended.IsZero():
			if timedOut(d) {
				server.Persistent = persistent
			}
			return server, nil
		case server.Master:
			persistent = server.Persistent
			informed = time.Now()
			peak = max(peak, server.Active+server.Inactive)
			showProgress(c.stderr, render.DrainProgress(server, *d, peak))
		case len(server.Others) == 0: // the drain concerns only this node, which has no connections
			return server, nil
		case missed == "":
			informed = time.Now()
			showProgress(c.stderr, fmt.Sprintf("draining %s: waiting for the connections on the other node", name))
		case time.Since(informed) > takeoverTimeout:
			return server, fmt.Errorf("%s is draining, but its connections aren't on this node, which cannot ask %s",
				name, missed)
		}

		if syncx.Sleep(ctx, pause) != nil {
			return server, fmt.Errorf("interrupted; %s is still draining (run haldir undrain to stop it)", c.subject())
		}
		next, err := c.client().Server(ctx, server.Service, server.Real)
		switch {
		case err == nil:
			server = next
		case ctx.Err() != nil: // the next round reports the interrupt
		default:
			return server, fmt.Errorf("%w (the drain continues once haldir is running again)", err)
		}
	}
}
