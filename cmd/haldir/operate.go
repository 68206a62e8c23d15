package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
)

func newFailover(s *settings) *cobra.Command {
	return withFlags(&cobra.Command{
		Use:   "failover [ROUTER...]",
		Short: "Hand over to the other node without losing a packet",
		Long: `Hand over all virtual routers of which this node is master, or only the named
ones. This node resigns, but continues to serve until its successor has announced
the addresses. If no node takes over, it stays master and nothing is lost.

Afterwards this node is a backup that does not preempt, even with the higher
priority. It becomes master again only if the other node fails or hands back. After
that, or after a restart of haldir, it preempts as configured. To keep this node from
becoming master at all, use haldir maintenance.

Exit status 0: the successor is master and this node has removed the addresses.
1: not handed over; the message has the reason. 2: no such virtual router.`,
		Example: "  haldir failover\n  haldir failover edge --json",
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.printFailover(s.client().Failover(cmd.Context(), api.FailoverRequest{Routers: args}))
		},
	}, s.addSocket, s.addJSON)
}

func newFailback(s *settings) *cobra.Command {
	return withFlags(&cobra.Command{
		Use:   "failback",
		Short: "Return each virtual router to its preferred node",
		Long: `Undo all failovers. The preferred node of a virtual router is the one with the
highest priority. This node hands over the virtual routers that prefer another
node, and takes back those that it handed over on request. You can run it on
either node. A virtual router stays where it is if its preferred node cannot take
over.

Exit status 0: each virtual router is on its preferred node. 1: some are not, or
there was nothing to do; the message has the reason.`,
		Example: "  haldir failback",
		RunE:    func(cmd *cobra.Command, _ []string) error { return s.printFailover(s.client().Failback(cmd.Context())) },
	}, s.addSocket, s.addJSON)
}

// printFailover prints the result of a request that moves virtual routers.
func (s *settings) printFailover(result api.FailoverResult, err error) error {
	if err != nil {
		return requestError(err)
	}
	return s.printResult(result, handovers(result.Handovers), result.Done, cmp.Or(result.Refused, "some virtual routers were not handed over"))
}

func newMaintenance(s *settings) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "maintenance on|off",
		Short: "Keep a node from becoming master, across restarts and reboots",
		Long: `"on" hands over all virtual routers, as haldir failover does, and then leaves the
election: this node does not become master even if the other one fails. It is
refused if no other node can take over, unless you use --force, which stops the
service. Maintenance lasts across restarts and reboots, until "off" or until the
time given by --for is over. Then this node takes part in elections again.

If the pair has a key (see haldir pair key), NODE can be the other node. It decides as
if you had run the command there. If it is away, it follows when it returns. Until then
haldir status shows the order, and the opposite command replaces it.

Exit status 0: done and verified. 1: refused or incomplete; the message has the
reason.`,
		Example: "  haldir maintenance on --reason \"new kernel\" --for 2h\n  haldir maintenance off",
	}
	var request api.MaintenanceRequest
	var lasts time.Duration
	run := func(cmd *cobra.Command, args []string) error {
		request.On, request.For, request.Node = cmd.Name() == "on", api.Of(lasts), strings.Join(args, "")
		return s.maintenance(cmd.Context(), request)
	}
	on := &cobra.Command{Use: "on [NODE]", Short: "Hand over and leave the election", Example: `  haldir maintenance on --reason "new kernel"`, RunE: run}
	on.Flags().StringVar(&request.Reason, "reason", "", "reason to show in haldir status")
	on.Flags().DurationVar(&lasts, "for", 0, "end the maintenance after this time, such as 2h")
	on.Flags().BoolVar(&request.Force, "force", false, "continue even if no other node takes over, which stops the service")
	off := &cobra.Command{Use: "off [NODE]", Short: "Rejoin the election", Example: "  haldir maintenance off", RunE: run}
	cmd.AddCommand(withFlags(on, s.addSocket, s.addJSON), withFlags(off, s.addSocket, s.addJSON))
	return cmd
}

func (s *settings) maintenance(ctx context.Context, request api.MaintenanceRequest) error {
	result, err := s.client().Maintenance(ctx, request)
	if err != nil {
		return requestError(err)
	}
	if s.json {
		return s.print(result, "", result.Done)
	}
	fmt.Fprint(s.stdout, handovers(result.Handovers))
	node := cmp.Or(request.Node, "this node")
	switch {
	case result.Later != "":
		return fmt.Errorf("%s will follow when it can be reached: %s; %s replaces this order", node, result.Later, api.MaintenanceCommand(!request.On, node))
	case result.Refused != "" && request.Node != "":
		return fmt.Errorf("%s refuses: %s", node, strings.Replace(result.Refused, "this node", "it", 1))
	case result.Refused != "":
		return fmt.Errorf("not in maintenance: %s (--force ignores that, and stops the service)", result.Refused)
	case !result.Done:
		return errors.New("maintenance was switched, but some virtual routers have not followed yet: see haldir status")
	case request.On:
		until := api.MaintenanceCommand(false, request.Node)
		if m := result.Maintenance; m != nil && !m.Until.IsZero() {
			until = m.Until.Local().Format("15:04 on 2 January") + ", or " + until
		}
		fmt.Fprintf(s.stdout, "in maintenance: %s will not become master until %s\n", node, until)
	case result.WasOff:
		fmt.Fprintln(s.stdout, "this node was not in maintenance")
	default:
		fmt.Fprintf(s.stdout, "maintenance ended: %s takes part in elections again\n", node)
	}
	return nil
}

// requestError ends a command whose request failed. The exit status is 2 if the request was invalid.
func requestError(err error) error {
	if errors.Is(err, api.ErrInvalid) {
		return usage(err)
	}
	return explainNotRunning(err)
}

// explainNotRunning adds a remedy to the error that no daemon is running. It returns other errors unchanged.
func explainNotRunning(err error) error {
	if !errors.Is(err, api.ErrNotRunning) {
		return err
	}
	return fmt.Errorf("%w (remedy: start haldir; if it does not start, haldir check says whether the configuration is valid)", err)
}

// handovers returns a line about each virtual router.
func handovers(all []api.Handover) string {
	var b strings.Builder
	for _, h := range all {
		switch took := h.Took.Duration().Round(time.Millisecond); {
		case h.Problem != "":
			fmt.Fprintf(&b, "%s: %s\n", h.Router, h.Problem)
		case h.Taken:
			fmt.Fprintf(&b, "%s: taken back in %s\n", h.Router, took)
		default:
			fmt.Fprintf(&b, "%s: handed over to %s (priority %d) in %s; its last advert is %s old, and this node has removed the addresses\n",
				h.Router, h.To, h.Priority, took, short(h.Age.Duration()))
		}
	}
	return b.String()
}

func newZero(s *settings) *cobra.Command {
	return withFlags(&cobra.Command{
		Use:   "zero [SERVICE]",
		Short: "Reset the IPVS counters of one service or of all",
		Long: `Reset the kernel's counters of connections, packets and bytes on this node: those of
one service and its real servers, or of all configured services. The command prints
the previous values. It does not change services of other programs, nor the number
of open connections.`,
		Example: "  haldir zero web\n  haldir zero --json",
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.zero(cmd.Context(), api.ZeroRequest{Service: strings.Join(args, "")})
		},
	}, s.addSocket, s.addJSON)
}

func (s *settings) zero(ctx context.Context, request api.ZeroRequest) error {
	result, err := s.client().Zero(ctx, request)
	if err != nil {
		return requestError(err)
	}
	done := true
	var text strings.Builder
	for _, z := range result.Services {
		fmt.Fprintf(&text, "%s at %s: ", z.Service, z.Listen)
		switch {
		case z.Problem != "":
			done = false
			fmt.Fprintln(&text, z.Problem)
		case z.Before == nil:
			fmt.Fprintln(&text, "not in the kernel of this node")
		default:
			fmt.Fprintf(&text, "0, after %d connections, %d packets in and %d out\n", z.Before.Connections, z.Before.InPackets, z.Before.OutPackets)
		}
	}
	return s.printResult(result, text.String(), done, "not all counters were set to 0")
}
