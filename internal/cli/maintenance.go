package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli/render"
)

// maintenanceCommand is haldir maintenance.
type maintenanceCommand struct {
	output
	daemonFlags
	noWait bool
}

// maintenanceHelp ends the help of both subcommands.
const maintenanceHelp = `

With a pair key, NODE can be the other node. If it's unreachable, it picks up the request
when it's back. See docs/reference/pair.md for details.

Exit status:
  0  done and verified
  1  refused or incomplete; the message says why`

func newMaintenance(out output) *cobra.Command {
	c := &maintenanceCommand{output: out}
	cmd := &cobra.Command{
		Use:   "maintenance on|off",
		Short: "Take a node out of service while you work on it",
		Long: `Take a node out of service while you work on it. In maintenance mode, a node hands over its
VIPs and stays out of the election, even across restarts and reboots. The catch is that it
won't take over if the other node fails.`,
		Example: `  haldir maintenance on --reason "new kernel" --for 2h
  haldir maintenance off`,
	}
	var request api.MaintenanceRequest
	var duration time.Duration
	run := func(cmd *cobra.Command, args []string) error {
		request.On = cmd.Name() == "on"
		request.For = api.MillisecondsOf(duration)
		request.Node = optionalArgument(args)
		return c.run(cmd.Context(), request)
	}
	on := &cobra.Command{
		Use:   "on [NODE]",
		Short: "Hand over the VIPs and stay out of the election",
		Long: `Hand over this node's VIPs and keep it out of the election, even across restarts and
reboots. It won't take over, even if the other node fails, until you run haldir maintenance
off or the time in --for is up.

haldir refuses if no other node can take over, or if clients would be worse off there.

If the config sets a linger or you add --linger, the command waits for open TCP connections
to finish, and shows how many are left on each port. Ctrl-C only stops the waiting. To give
those connections more or less time, run the command again with another --linger.` + maintenanceHelp,
		Example: `  haldir maintenance on --reason "new kernel"
  haldir maintenance on --for 2h
  haldir maintenance on --linger 30m  # let long sessions finish
  haldir maintenance on lvs2          # the other node`,
		RunE: run,
	}
	on.Flags().StringVar(&request.Reason, "reason", "", reasonUsage)
	on.Flags().DurationVar(&duration, "for", 0, "end maintenance mode after this long, such as 2h")
	on.Flags().BoolVar(&request.Force, "force", false, forceUsage+" or no other node can take over")
	addLinger(on, &request.Linger)
	on.Flags().BoolVar(&c.noWait, "no-wait", false, "don't wait for lingering connections to finish")
	off := &cobra.Command{
		Use:   "off [NODE]",
		Short: "End maintenance mode and rejoin the election",
		Long: `End maintenance mode, so that the node can become master again.

If the node would take over and leave clients worse off, it stays in maintenance unless you
add --force. The same check applies when the time in --for is up.` + maintenanceHelp,
		Example: `  haldir maintenance off
  haldir maintenance off lvs2  # the other node`,
		RunE: run,
	}
	off.Flags().BoolVar(&request.Force, "force", false, forceUsage)
	cmd.AddCommand(withFlags(on, c.addSocket, c.addJSON), withFlags(off, c.addSocket, c.addJSON))
	return cmd
}

func (c *maintenanceCommand) run(ctx context.Context, request api.MaintenanceRequest) error {
	result, err := c.client().Maintenance(ctx, request)
	if err != nil {
		return requestError(err)
	}
	if !c.json {
		fmt.Fprint(c.stdout, render.Handovers(result.Handovers))
	}
	handedOver := request.On && result.Done && !result.NoRouters
	if handedOver && !c.noWait {
		if err := c.awaitLinger(ctx, c.client(), request.Node); err != nil {
			return fmt.Errorf("maintenance mode is on, but the wait didn't finish: %w", err)
		}
	}
	if c.json {
		return c.print(result, "", result.Done)
	}
	return c.printOutcome(request, result)
}

// printOutcome prints the new state of the node, or returns why the request was not completed.
func (c *maintenanceCommand) printOutcome(request api.MaintenanceRequest, result api.MaintenanceResult) error {
	node := cmp.Or(request.Node, "this node")
	anycast := render.AnycastMaintenance(result.Anycast, node, request.On)
	switch {
	case result.Later != "":
		opposite := api.MaintenanceCommand(!request.On, node)
		return fmt.Errorf("%s will pick up the request when it can be reached: %s; to replace the request, run %s",
			node, result.Later, opposite)
	case result.Refused != "" && request.Node != "":
		return fmt.Errorf("%s refuses, and says: %s", node, result.Refused)
	case result.Refused != "" && !request.On:
		return fmt.Errorf("still in maintenance: %s (to end it anyway, use --force)", result.Refused)
	case result.Refused != "" && needsForce(result.Handovers):
		return fmt.Errorf("not in maintenance: %s (--force overrides this, but clients will be worse off)",
			result.Refused)
	case result.Refused != "":
		return fmt.Errorf("not in maintenance: %s (--force overrides this, but takes the service down)",
			result.Refused)
	case !result.Done:
		return errors.New("the request was accepted, " +
			"but some virtual routers or VIPs haven't reached their new state yet (see haldir status)")
	case request.On:
		until := api.MaintenanceCommand(false, request.Node)
		if m := result.Maintenance; m != nil && !m.Until.IsZero() {
			end := m.Until.Local().Format("15:04 on 2 January")
			until = end + ", or " + until
		}
		effect := "will not become master"
		if result.NoRouters {
			effect = "offers no address"
		}
		fmt.Fprintf(c.stdout, "%sin maintenance: %s %s until %s\n", anycast, node, effect, until)
	case result.WasOff:
		fmt.Fprintln(c.stdout, "this node was not in maintenance")
	case result.NoRouters:
		fmt.Fprint(c.stdout, "maintenance ended: ", anycast)
	default:
		fmt.Fprintf(c.stdout, "maintenance ended: %s is back in the election\n%s", node, anycast)
	}
	return nil
}
