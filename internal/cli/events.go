package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/api/timeline"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// followWait is how long one request of --follow waits for new events.
	followWait = 15 * time.Second
	// followRetry is the pause after a failed request.
	followRetry = time.Second
	// notableOffset is the difference between two nodes' clocks from which --pair mentions it.
	notableOffset = time.Second
)

// eventsCommand is haldir events.
type eventsCommand struct {
	output
	daemonFlags
	since   string
	follows bool
	pair    bool
	moves   bool
	table   render.EventTable // for a terminal
}

func newEvents(out output) *cobra.Command {
	c := &eventsCommand{output: out}
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show what happened on this node, and why",
		Long: `Show what happened on this node, why it happened and who asked for it, oldest event first.
This works even while haldir is stopped, because events are stored on disk.

Events cover VRRP state changes, split brains, health changes, IPVS table updates, addresses
changed by other software, crashes, reloads, notifications, drills and operators' commands.
In a terminal, each past VIP move is summed up in one line. In a pipe, every event is on its
own line, with the date.

To find out why a VIP moved, use --pair --moves. You get one line for each move: when, from
which node to which, why, and who asked for it. With --pair, you need the pair key, and the
exit status is 1 if a node can't give its events.

All times are local. A time of day such as 02:45 means the most recent one.`,
		Example: `  haldir events --since 1h
  haldir events --pair --moves
  haldir events --since 'yesterday 22:00'
  haldir events --since 2030-01-02T12:00:00Z --json
  haldir events --follow`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			from, err := parseSince(c.since, time.Now())
			if err != nil {
				return usage(err)
			}
			request := api.EventsRequest{Since: from, Pair: c.pair}
			if c.follows {
				return c.follow(cmd.Context(), request)
			}
			return c.events(cmd.Context(), request)
		},
	}
	cmd.Flags().StringVar(&c.since, "since", "", "start at this `TIME`: "+sinceForms)
	cmd.Flags().BoolVarP(&c.follows, "follow", "f", false, "keep printing new events until you press Ctrl-C")
	cmd.Flags().BoolVar(&c.pair, "pair", false, "merge the events of all nodes into one timeline")
	cmd.Flags().BoolVar(&c.moves, "moves", false, "show only the VIP moves, one per line")
	cmd.Flags().BoolVar(&c.json, "json", false, "print JSON, one event or move per line")
	cmd.MarkFlagsMutuallyExclusive("follow", "pair")
	cmd.MarkFlagsMutuallyExclusive("follow", "moves")
	return withFlags(cmd, c.addSocket, c.addStateDir)
}

func (c *eventsCommand) events(ctx context.Context, request api.EventsRequest) error {
	result, err := c.client().Events(ctx, request)
	if api.Missing(err) { // no director runs
		return c.storedEvents(request.Since, err)
	}
	if err != nil {
		return requestError(err)
	}
	own := api.OtherEvents{Node: cmp.Or(result.Node, "this node"), Events: result.Events}
	errs := []error{c.printEvents(append([]api.OtherEvents{own}, result.Others...)...)}
	for _, other := range result.Others {
		if other.Problem != "" {
			except := ""
			if len(other.Events) > 0 {
				except = ", except for the moves that it reported earlier"
			}
			errs = append(errs, fmt.Errorf("the events of %s are missing%s: %s", other.Node, except, other.Problem))
		}
		if offset := other.Ahead.Duration().Abs(); offset >= notableOffset {
			c.progressf("The clock of %s differs by %v, so its times were converted to this node's clock.",
				other.Node, offset.Round(time.Second))
		}
	}
	return errors.Join(errs...)
}

// storedEvents prints the events on disk. The parameter daemonErr explains why the daemon did not answer.
func (c *eventsCommand) storedEvents(since time.Time, daemonErr error) error {
	events, readErr := journal.Read(journal.Path(c.stateDir)) // there may be events despite an error
	if len(events) == 0 {
		return errors.Join(explainNotRunning(daemonErr), readErr)
	}
	fmt.Fprintf(c.stderr, "%v. Showing the events stored on disk:\n", daemonErr)
	var own api.OtherEvents
	for _, e := range events {
		if e.Kind == journal.KindStart {
			own.Node = e.Subject
		}
		if !e.At.Before(since) {
			own.Events = append(own.Events, e)
		}
	}
	var pairErr error
	if c.pair {
		pairErr = errors.New("the other nodes' events are missing, because only a running haldir can ask for them" +
			phrase.Remedy("run this command on another node too"))
	}
	return cmp.Or(c.printEvents(own), readErr, pairErr)
}

// follow prints events until it is interrupted. It survives restarts of the daemon, because the IDs of
// events keep increasing.
func (c *eventsCommand) follow(ctx context.Context, request api.EventsRequest) error {
	ctx, stop := interruptible(ctx)
	defer stop()
	reached := false // the daemon has answered at least once
	for {
		result, err := c.client().Events(ctx, request)
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			reached = true
			request.Wait = followWait
			if n := len(result.Events); n > 0 {
				request.After = result.Events[n-1].ID
			}
			if err := c.printEvents(api.OtherEvents{Events: result.Events}); err != nil {
				return err
			}
		case reached && api.Missing(err): // the daemon may be restarting
			_ = syncx.Sleep(ctx, followRetry)
		default:
			return explainNotRunning(err)
		}
	}
}

// eventTime is the format of the time in a pipe.
const eventTime = "2006-01-02 15:04:05.000"

// nodeEvent is an event as --json prints it. Node is only set with --pair.
type nodeEvent struct {
	Node string `json:"node,omitempty"`
	journal.Event
}

// printEvents prints the events of the nodes sorted by time, or only their moves. A journal's own order can differ,
// because a notification is written only when it has ended. It reorders the events in place.
func (c *eventsCommand) printEvents(nodes ...api.OtherEvents) error {
	if c.moves {
		return c.printMoves(timeline.Moves(nodes))
	}
	var all []nodeEvent
	for _, n := range nodes {
		slices.SortStableFunc(n.Events, func(a, b journal.Event) int { return a.At.Compare(b.At) })
		if !c.pair {
			n.Node = ""
		}
		for _, e := range n.Events {
			all = append(all, nodeEvent{n.Node, e})
		}
	}
	if width := terminalWidth(c.stdout); width > 0 && !c.json {
		_, err := fmt.Fprint(render.Raw(c.stdout), c.table.Add(nodes, width, c.paint()))
		return err
	}
	slices.SortStableFunc(all, func(a, b nodeEvent) int { return a.At.Compare(b.At) })
	for _, e := range all {
		text := fmt.Sprintf("%s  %s%s\n", e.At.Local().Format(eventTime), phrase.IfSet("%s  ", e.Node), e.Event)
		if err := c.printItem(e, text); err != nil {
			return err
		}
	}
	return nil
}

func (c *eventsCommand) printMoves(moves []timeline.Move) error {
	if len(moves) == 0 && !c.json {
		c.progressf("No VIP moves were recorded.")
	}
	if width := terminalWidth(c.stdout); width > 0 && !c.json {
		_, err := fmt.Fprint(render.Raw(c.stdout), c.table.AddMoves(moves, width, c.paint()))
		return err
	}
	for _, m := range moves {
		text := fmt.Sprintf("%s  %s\n", m.At.Local().Format(eventTime), render.Move(m))
		if err := c.printItem(m, text); err != nil {
			return err
		}
	}
	return nil
}
