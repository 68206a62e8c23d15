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
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// followWait is how long one request of --follow waits for new events.
	followWait = 15 * time.Second
	// followRetry is the pause after a failed request.
	followRetry = time.Second
)

// eventsCommand is haldir events.
type eventsCommand struct {
	output
	daemonFlags
	since   string
	follows bool
	table   render.EventTable // for a terminal
}

func newEvents(out output) *cobra.Command {
	c := &eventsCommand{output: out}
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show what happened on this node, when, why, and at whose request",
		Long: `Print the events of this node, oldest first: VRRP state changes with their reason,
health, changes of the IPVS table, notifications, reloads, crashed processes, split
brains, addresses that other programs changed, drills, and requests of operators.
While haldir is not running, print the events that it has stored.

Times are local, also those of --since. A time of day means the last time that the
clock showed it. A terminal gets columns, and one line for each past move. A pipe
gets one line for each event, with its date.`,
		Example: "  haldir events\n" +
			"  haldir events --since 1h\n" +
			"  haldir events --since 02:45\n" +
			"  haldir events --since 'yesterday 22:00'\n" +
			"  haldir events --since 2030-01-02T12:00:00Z --json\n" +
			"  haldir events --follow",
		RunE: func(cmd *cobra.Command, _ []string) error {
			from, err := parseSince(c.since, time.Now())
			if err != nil {
				return usage(err)
			}
			request := api.EventsRequest{Since: from}
			if c.follows {
				return c.follow(cmd.Context(), request)
			}
			return c.events(cmd.Context(), request)
		},
	}
	cmd.Flags().StringVar(&c.since, "since", "", "show only events since this time: "+sinceForms)
	cmd.Flags().BoolVarP(&c.follows, "follow", "f", false, "wait for new events until interrupted")
	cmd.Flags().BoolVar(&c.json, "json", false, "print JSON, one event per line")
	return withFlags(cmd, c.addSocket, c.addStateDir)
}

func (c *eventsCommand) events(ctx context.Context, request api.EventsRequest) error {
	result, err := c.client().Events(ctx, request)
	if api.Missing(err) { // no director runs
		return c.storedEvents(request.Since, err)
	}
	printErr := c.printEvents(result.Events)
	return cmp.Or(err, printErr)
}

// storedEvents prints the events on disk. The parameter daemonErr explains why the daemon did not answer.
func (c *eventsCommand) storedEvents(since time.Time, daemonErr error) error {
	events, readErr := journal.Read(journal.Path(c.stateDir)) // there may be events despite an error
	if len(events) == 0 {
		return errors.Join(daemonErr, readErr)
	}
	fmt.Fprintf(c.stderr, "%v. It has stored these events:\n", daemonErr)
	events = slices.DeleteFunc(events, func(e journal.Event) bool { return e.At.Before(since) })
	printErr := c.printEvents(events)
	return cmp.Or(printErr, readErr)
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
			if err := c.printEvents(result.Events); err != nil {
				return err
			}
			if n := len(result.Events); n > 0 {
				request.After = result.Events[n-1].ID
			}
		case reached && api.Missing(err): // the daemon may be restarting
			_ = syncx.Sleep(ctx, followRetry)
		default:
			return err
		}
	}
}

// printEvents prints the events sorted by time. The journal's own order can differ, because a notification is written
// only when it has ended.
func (c *eventsCommand) printEvents(events []journal.Event) error {
	byTime := slices.Clone(events)
	slices.SortStableFunc(byTime, func(a, b journal.Event) int { return a.At.Compare(b.At) })
	if width := terminalWidth(c.stdout); width > 0 && !c.json {
		_, err := fmt.Fprint(render.Raw(c.stdout), c.table.Add(byTime, width, c.paint()))
		return err
	}
	for _, e := range byTime {
		at := e.At.Local().Format("2006-01-02 15:04:05.000")
		text := fmt.Sprintf("%s  %s\n", at, e)
		if err := c.printItem(e, text); err != nil {
			return err
		}
	}
	return nil
}
