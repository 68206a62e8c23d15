package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// drainPollInterval is how often haldir drain reads the connections that are left.
const drainPollInterval = 500 * time.Millisecond

// overrideCommand is a command that overrides the configuration of one real server. An order is the request that sets
// or revokes such an override.
type overrideCommand struct {
	output
	daemonFlags
}

const disableHelp = "Remove a real server from its service and cut its connections. To let them finish,\n" +
	"use `haldir drain`. The server stays disabled across restarts and reloads, until\n" +
	"`haldir enable`."

// newOverrides returns the commands that override the configuration of one real server.
func newOverrides(out output) []*cobra.Command {
	simple := func(action, short, long string) *cobra.Command {
		c := &overrideCommand{output: out}
		cmd := &cobra.Command{
			Use:     action + " SERVICE REAL",
			Short:   short,
			Long:    long,
			Example: "  haldir " + action + " web 192.0.2.11",
		}
		return c.newOverride(cmd, func(ctx context.Context, order api.Order, _ []string) error {
			return c.order(ctx, order)
		})
	}
	return []*cobra.Command{
		newDrain(out),
		simple("undrain", "Give a drained real server new connections again", "End a `haldir drain` at once."),
		simple("disable", "Remove a real server from its service at once", disableHelp),
		simple("enable", "Return a disabled real server to its service", "End a `haldir disable` at once."),
		newWeight(out),
	}
}

// newOverride completes a command whose name is the action of an order, and whose first arguments are SERVICE and REAL.
// The callback send gets the remaining arguments.
func (c *overrideCommand) newOverride(
	cmd *cobra.Command, send func(context.Context, api.Order, []string) error,
) *cobra.Command {
	order := api.Order{Action: cmd.Name()}
	cmd.Flags().StringVar(&order.Reason, "reason", "", "reason to show in haldir status")
	cmd.Flags().BoolVar(&order.Here, "here", false, "limit the override to this node, even if the pair has a key")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		order.Service = args[0]
		order.Real = args[1]
		return send(cmd.Context(), order, args[2:])
	}
	return withFlags(cmd, c.addSocket, c.addJSON)
}

func newWeight(out output) *cobra.Command {
	c := &overrideCommand{output: out}
	cmd := &cobra.Command{
		Use:   "weight SERVICE REAL WEIGHT",
		Short: "Override the configured weight of a real server",
		Long: `Override the configured weight of a real server with a number from 0 to 65535. The
override lasts across restarts and reloads. To return to the configured weight, use
the word "configured" instead of a number.`,
		Example: "  haldir weight web 192.0.2.11 5 --reason 'one disk less'\n  haldir weight web 192.0.2.11 configured",
	}
	return c.newOverride(cmd, func(ctx context.Context, order api.Order, args []string) error {
		if args[0] == "configured" {
			order.Action = "configured"
			return c.order(ctx, order)
		}
		weight, err := strconv.ParseUint(args[0], 10, 16)
		if err != nil {
			return usagef("weight %q is neither a number from 0 to 65535 nor \"configured\"", args[0])
		}
		order.Weight = uint32(weight)
		return c.order(ctx, order)
	})
}

// send sends an order, and warns if there are other nodes to which it does not apply.
func (c *overrideCommand) send(ctx context.Context, order api.Order) (api.Server, error) {
	server, err := c.client().Order(ctx, order)
	if err != nil {
		return server, err
	}
	sentToOthers := len(server.Others) > 0
	if sentToOthers || c.json {
		return server, nil
	}
	bounded, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	if status, err := c.client().Status(bounded); err == nil {
		fmt.Fprint(c.stderr, render.OnlyHere(status, order.Here))
	}
	return server, nil
}

// order sends an order and prints the state of the server.
func (c *overrideCommand) order(ctx context.Context, order api.Order) error {
	server, err := c.send(ctx, order)
	if err != nil {
		return err
	}
	success := reachedRunningNodes(server.Others)
	return c.print(server, render.Server(server)+"\n", success)
}

// reachedRunningNodes reports whether a command has reached every other node that runs. A node that is off applies the
// command when it returns, but one that runs acts without the command in the meantime.
func reachedRunningNodes(others []api.Partnership) bool {
	runsUnreached := func(o api.Partnership) bool {
		return o.Problem != "" && o.Problem != api.PartnerSilent
	}
	return !slices.ContainsFunc(others, runsUnreached)
}

func newDrain(out output) *cobra.Command {
	c := &overrideCommand{output: out}
	var timeout time.Duration
	var noWait bool
	cmd := &cobra.Command{
		Use:   "drain SERVICE REAL",
		Short: "Remove a real server when its connections have ended",
		Long: `Stop sending new connections to a real server, wait until the open ones have ended,
and remove it. New connections go to other servers, even if the service is persistent.
The drain continues if you interrupt this command, and lasts across restarts and
reloads, until ` + "`haldir undrain`" + `. If the pair has a key (see haldir pair key), it
holds on both nodes, and this command waits on either. Otherwise drain the server
on the other node too, or a takeover brings it back.

Exit status 0: the server was removed, and no connection was cut. 1: connections
were cut at the deadline, another user ended the drain, or the other node runs but
cannot be reached.`,
		Example: "  haldir drain web 192.0.2.11 --reason 'new kernel'\n  haldir drain web 192.0.2.11 --timeout 1h --no-wait",
	}
	cmd.Flags().DurationVar(&timeout, "timeout", 0,
		"cut the remaining connections after this time (default: the drain time of the service; negative: never)")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "start the drain and return")
	return c.newOverride(cmd, func(ctx context.Context, order api.Order, _ []string) error {
		order.Timeout = api.MillisecondsOf(timeout)
		if timeout == 0 && cmd.Flags().Changed("timeout") {
			order.Timeout = api.MillisecondsOf(time.Microsecond) // zero would mean the drain time of the service
		}
		if noWait {
			return c.order(ctx, order)
		}
		return c.drain(ctx, order)
	})
}

// drain starts a drain and shows its progress until it ends.
func (c *overrideCommand) drain(ctx context.Context, order api.Order) error {
	ctx, stop := interruptible(ctx)
	defer stop()
	server, err := c.send(ctx, order)
	if err != nil {
		return err
	}

	defer showProgress(c.stderr, "")
	others := server.Others // the nodes that the order has reached or missed; the loop replaces server
	peak := uint32(0)       // the largest number of connections so far
	for {
		d := server.Draining()
		if d == nil {
			return fmt.Errorf("another user ended the drain of %s %s", server.Service, server.Real)
		}
		onOtherNode := !server.Master && len(server.Others) > 0 // the connections pass through another node
		ended := !d.Ended.IsZero()
		waitsForOther := onOtherNode && !ended
		missed := render.Missed(server.Others)
		if waitsForOther && missed != "" {
			return fmt.Errorf("%s %s is draining, but this node does not have its connections, and cannot ask %s",
				server.Service, server.Real, missed)
		}
		nothingToWaitFor := !server.Master && !onOtherNode
		if nothingToWaitFor || ended {
			showProgress(c.stderr, "")
			server.Others = others
			success := d.Left == 0 && reachedRunningNodes(others)
			return c.print(server, render.Drained(server, *d), success)
		}

		connections := server.Active + server.Inactive
		peak = max(peak, connections)
		if onOtherNode {
			progress := fmt.Sprintf("draining %s %s: waiting for the connections on the other node",
				server.Service, server.Real)
			showProgress(c.stderr, progress)
		} else {
			showProgress(c.stderr, render.DrainProgress(server, *d, peak))
		}

		if syncx.Sleep(ctx, drainPollInterval) != nil {
			return fmt.Errorf("interrupted; %s %s is still draining (haldir undrain stops that)", server.Service, server.Real)
		}
		next, err := c.client().Server(ctx, order.Service, order.Real)
		switch {
		case err == nil:
			server = next
		case ctx.Err() != nil: // the next round reports the interrupt
		default:
			return fmt.Errorf("%w (the drain continues once haldir runs)", err)
		}
	}
}
