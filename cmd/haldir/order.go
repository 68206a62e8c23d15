package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// drainPoll is how often haldir drain reads the connections that are left.
const drainPoll = 500 * time.Millisecond

// newOrders returns the commands that override the configuration of one real server.
func newOrders(s *settings) []*cobra.Command {
	simple := func(action, short, long string) *cobra.Command {
		cmd := &cobra.Command{
			Use: action + " SERVICE REAL", Short: short, Long: long, Example: "  haldir " + action + " web 192.0.2.11",
		}
		return s.newOrder(cmd, func(ctx context.Context, order api.Order, _ []string) error { return s.order(ctx, order) })
	}
	return []*cobra.Command{
		newDrain(s),
		simple("undrain", "Give a drained real server new connections again", "End a `haldir drain` at once."),
		simple("disable", "Remove a real server from its service at once", `Remove a real server from its service and cut its connections. To let them finish,
use `+"`haldir drain`"+`. The server stays disabled across restarts and reloads, until
`+"`haldir enable`"+`.`),
		simple("enable", "Return a disabled real server to its service", "End a `haldir disable` at once."),
		newWeight(s),
	}
}

// newOrder completes a command whose name is the action of an order, and whose first arguments are SERVICE and REAL.
// The callback send gets the remaining arguments.
func (s *settings) newOrder(cmd *cobra.Command, send func(context.Context, api.Order, []string) error) *cobra.Command {
	order := api.Order{Action: cmd.Name()}
	cmd.Flags().StringVar(&order.Reason, "reason", "", "reason to show in haldir status")
	cmd.Flags().BoolVar(&order.Here, "here", false, "limit the order to this node, even if the pair has a key")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		order.Service, order.Real = args[0], args[1]
		return send(cmd.Context(), order, args[2:])
	}
	return withFlags(cmd, s.addSocket, s.addJSON)
}

func newWeight(s *settings) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "weight SERVICE REAL WEIGHT",
		Short: "Override the configured weight of a real server",
		Long: `Override the configured weight of a real server with a number from 0 to 65535. The
override lasts across restarts and reloads. To return to the configured weight, use
the word "configured" instead of a number.`,
		Example: "  haldir weight web 192.0.2.11 5 --reason 'one disk less'\n  haldir weight web 192.0.2.11 configured",
	}
	return s.newOrder(cmd, func(ctx context.Context, order api.Order, args []string) error {
		if weight, err := strconv.ParseUint(args[0], 10, 16); err == nil {
			order.Weight = uint32(weight)
		} else if args[0] == "configured" {
			order.Action = "configured"
		} else {
			return usagef("weight %q is neither a number from 0 to 65535 nor \"configured\"", args[0])
		}
		return s.order(ctx, order)
	})
}

// order sends an order and prints the state of the server.
func (s *settings) order(ctx context.Context, order api.Order) error {
	server, err := s.client().Order(ctx, order)
	if err != nil {
		return err
	}
	return s.print(server, describeServer(server)+"\n", true)
}

// describeServer returns the overrides of a server and its state in the kernel.
func describeServer(server api.Server) string {
	parts := slicesx.Map(server.Overrides, api.Override.String)
	text := fmt.Sprintf("%s %s: %s", server.Service, server.Real, cmp.Or(listed(parts...), "as configured"))
	if !server.Changed {
		text += ", unchanged"
	}
	switch {
	case !server.Master:
		text += "; this node does not have the address"
	case server.Loaded == 0:
		text += "; not in the kernel"
	default:
		text += fmt.Sprintf("; in the kernel with weight %d, %d active and %d inactive connections", server.Weight, server.Active, server.Inactive)
	}
	return text + describeOthers(server.Others)
}

// describeOthers lists the other directors to which the order also applies.
func describeOthers(all []api.Partnership) string {
	return listOthers(all, "also on", "will follow when it can be reached")
}

// listOthers returns a clause about each of the other directors. It uses the text in done for a director that has
// followed, and the text in later for one that has not.
func listOthers(all []api.Partnership, done, later string) (text string) {
	for _, o := range all {
		if o.Problem == "" {
			text += fmt.Sprintf("; %s %s", done, o.Node)
		} else {
			text += fmt.Sprintf("; %s %s: %s", o.Node, later, o.Problem)
		}
	}
	return text
}

func newDrain(s *settings) *cobra.Command {
	var timeout time.Duration
	var noWait bool
	cmd := &cobra.Command{
		Use:   "drain SERVICE REAL",
		Short: "Remove a real server from its service when its connections have ended",
		Long: `Stop sending new connections to a real server, wait until the open ones have ended,
and remove it. New connections go to other servers, even if the service is persistent.
The drain continues if you interrupt this command, and lasts across restarts and
reloads, until ` + "`haldir undrain`" + `. If the pair has a key (see haldir pair key), it
holds on both directors. Otherwise drain the server on the other director too, or
a takeover brings it back.

Exit status 0: the server was removed, and no connection was cut. 1: connections
were cut at the deadline, or another user ended the drain.`,
		Example: "  haldir drain web 192.0.2.11 --reason 'new kernel'\n  haldir drain web 192.0.2.11 --timeout 1h --no-wait",
	}
	cmd.Flags().DurationVar(&timeout, "timeout", 0, "cut the remaining connections after this time (default: the drain time of the service; negative: never)")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "start the drain and return")
	return s.newOrder(cmd, func(ctx context.Context, order api.Order, _ []string) error {
		if order.Timeout = api.Of(timeout); timeout == 0 && cmd.Flags().Changed("timeout") {
			order.Timeout = api.Of(time.Microsecond) // zero would mean the drain time of the service
		}
		if noWait {
			return s.order(ctx, order)
		}
		return s.drain(ctx, order)
	})
}

// drain starts a drain and shows its progress until it ends.
func (s *settings) drain(ctx context.Context, order api.Order) error {
	ctx, stop := interruptible(ctx)
	defer stop()
	server, err := s.client().Order(ctx, order)
	if err != nil {
		return err
	}
	defer showProgress(s.stderr, "")
	others, most := server.Others, uint32(0)
	for {
		d := server.Draining()
		if d == nil {
			return fmt.Errorf("another user ended the drain of %s %s", server.Service, server.Real)
		}
		if !server.Master || !d.Ended.IsZero() {
			showProgress(s.stderr, "")
			server.Others = others
			return s.drained(server, *d)
		}
		most = max(most, server.Active+server.Inactive)
		showProgress(s.stderr, describeDrain(server, *d, most))
		if syncx.Sleep(ctx, drainPoll) != nil {
			return fmt.Errorf("interrupted; %s %s is still draining (haldir undrain stops that)", server.Service, server.Real)
		}
		if next, err := s.client().Server(ctx, order.Service, order.Real); err == nil {
			server = next
		} else if ctx.Err() == nil {
			return fmt.Errorf("%w (the drain continues once haldir runs)", err)
		}
	}
}

// drained prints the result of a drain.
func (s *settings) drained(server api.Server, d api.Override) error {
	how := "gets no new connections; this node does not have the address, so there are none to wait for"
	switch took := short(d.Ended.Sub(d.At)); {
	case d.Left > 0:
		how = fmt.Sprintf("removed after %s; %s cut", took, count(int(d.Left), "connection"))
	case !d.Ended.IsZero():
		how = fmt.Sprintf("removed after %s; no connection was cut", took)
	}
	return s.print(server, fmt.Sprintf("%s %s: %s%s\n", server.Service, server.Real, how, describeOthers(server.Others)), d.Left == 0)
}

// describeDrain returns the progress line of a drain. The parameter most is the largest number of connections so far.
func describeDrain(server api.Server, d api.Override, most uint32) string {
	const width = 20
	now := server.Active + server.Inactive
	done := width
	if most > 0 {
		done = int(uint64(width) * uint64(most-now) / uint64(most))
	}
	left := cmp.Or(ifSet("%s left", elapsed(server.At, d.Until)), "no deadline")
	return fmt.Sprintf("draining %s %s [%s%s] %d active, %d inactive, %s", server.Service, server.Real,
		strings.Repeat("=", done), strings.Repeat(" ", width-done), server.Active, server.Inactive, left)
}

// showProgress replaces the current line of a terminal; an empty text clears it. It prints nothing if w is not a terminal.
func showProgress(w io.Writer, text string) {
	if terminal(w) {
		fmt.Fprintf(w, "\r\x1b[K%s", text)
	}
}

// renderOverride returns an override with its author, age and reason.
func renderOverride(o api.Override, now time.Time) string {
	text := fmt.Sprintf("%s by %s %s ago", o, o.By, age(o.At, now))
	if o.What == api.OverrideDrain && o.Ended.IsZero() {
		text += ifSet(", at most %s longer", elapsed(now, o.Until))
	}
	if o.Left > 0 {
		text += fmt.Sprintf(", %s cut", count(int(o.Left), "connection"))
	}
	return text + inParentheses(o.Reason)
}

func renderLeaving(b *strings.Builder, leaving []api.LeavingStatus, now time.Time, p paint) {
	for _, l := range leaving {
		fmt.Fprintf(b, "  %-21s %s active %-6d inactive %-6d %s\n", l.Address, p.middle(fmt.Sprintf("%-9s", "leaving")), l.Active, l.Inactive,
			p.faint(fmt.Sprintf("for %s, cut in %s", age(l.Since, now), short(l.Until.Sub(now)))))
	}
}
