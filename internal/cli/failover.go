package cli

import (
	"cmp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// failoverCommand is haldir failover or haldir failback.
type failoverCommand struct {
	output
	daemonFlags
}

const forceUsage = "continue even if clients will be worse off"

func newFailover(out output) *cobra.Command {
	c := &failoverCommand{output: out}
	var request api.FailoverRequest
	var wait bool
	cmd := &cobra.Command{
		Use:   "failover [ROUTER...]",
		Short: "Move the addresses to the other node",
		Long: `Hand over all virtual routers of which this node is master, or only the named
ones. This node resigns, but continues to serve until its successor has announced
the addresses. If no node takes over, it stays master and nothing is lost. If the
successor does not answer for an address, this node takes it back where it can.
With the setting linger, open TCP connections finish on this node. The output shows
how many were cut instead.

It is refused if the other node might serve clients worse, unless you use --force.
For example, it may reach too few real servers, or a tracker may be down only there.
Even --force does not help if the other node is in maintenance, or if haldir status
shows it as ineligible.

Afterwards this node stays backup, even with the higher priority. That ends with
haldir failback, when the other node fails or hands back, and when this node or its
daemon restarts. To keep this node from becoming master at all, use
haldir maintenance.

Exit status 0: the successor is master and this node has removed the addresses.
1: not handed over; the message has the reason. 2: no such virtual router.`,
		Example: "  haldir failover\n  haldir failover edge --json",
		RunE: func(cmd *cobra.Command, args []string) error {
			request.Routers = args
			result, err := c.client().Failover(cmd.Context(), request)
			if err != nil {
				return requestError(err)
			}
			exitErr := c.printFailover(result, "--force")
			if wait { // even if nothing was handed over
				const thisNode = ""
				if err := c.awaitLinger(cmd.Context(), c.client(), thisNode); err != nil {
					return err
				}
			}
			return exitErr
		},
	}
	withFlags(cmd, c.addSocket, c.addJSON)
	cmd.Flags().BoolVar(&request.Force, "force", false, forceUsage)
	cmd.Flags().BoolVar(&wait, "wait", false,
		"return only when no connection lingers on this node; a backup waits too, and exits with 1")
	cmd.Flags().BoolVar(&request.Shutdown, "shutdown", false, "the host is shutting down (for haldir-handover.service)")
	return cmd
}

func newFailback(out output) *cobra.Command {
	c := &failoverCommand{output: out}
	cmd := &cobra.Command{
		Use:   "failback",
		Short: "Return each virtual router to its preferred node",
		Long: `Undo all failovers. The preferred node of a virtual router is the one with the
highest priority. This node hands over the virtual routers that prefer another
node, and takes back those that prefer it, also during preempt_delay. You can
run it on either node. A virtual router stays where it is if its preferred node
cannot take over.

Exit status 0: each virtual router is on its preferred node. 1: some are not, or
there was nothing to do; the message has the reason.`,
		Example: "  haldir failback",
		RunE: func(cmd *cobra.Command, _ []string) error {
			result, err := c.client().Failback(cmd.Context())
			if err != nil {
				return requestError(err)
			}
			return c.printFailover(result, "haldir failover --force on the master")
		},
	}
	return withFlags(cmd, c.addSocket, c.addJSON)
}

// printFailover prints the result of a request that moves virtual routers. The parameter force says how an operator
// overrides a refusal.
func (c *failoverCommand) printFailover(result api.FailoverResult, force string) error {
	listed := result.Handovers
	failure := cmp.Or(result.Refused, "not handed over")
	oneProblem := len(listed) == 1 && listed[0].Problem != ""
	switch {
	case needsForce(listed):
		failure = "refused, because clients would be worse off (" + force + " ignores that)"
	case oneProblem && listed[0].Connections == api.HandedConnections{}: // one line is enough
		failure = listed[0].Router + " was not handed over: " + listed[0].Problem
		listed = nil
	}
	text := render.Handovers(listed) + render.Lingers(result.Lingers) + render.Relays(result.Relays)
	return c.printResult(result, text, result.Done, failure)
}

// needsForce reports whether some virtual routers were not moved, and --force would move all of them.
func needsForce(all []api.Handover) bool {
	failed := slicesx.Filter(all, func(h api.Handover) bool { return h.Problem != "" })
	otherProblem := slices.ContainsFunc(failed, func(h api.Handover) bool { return !h.NeedsForce })
	return len(failed) > 0 && !otherProblem
}
