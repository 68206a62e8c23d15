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
		Short: "Show what happened on this node, and why",
		Long: `Show what happened on this node, why it happened and who asked for it, oldest event first.
This works even while haldir is stopped, because events are stored on disk.

Events cover VRRP state changes, split brains, health changes, IPVS table updates, addresses
changed by other software, crashes, reloads, notifications, drills and operators' commands.
In a terminal, each past VIP move is summed up in one line. In a pipe, every event is on its
own line, with the date.

All times are local. A time of day such as 02:45 means the most recent one.`,
		Example: `  haldir events --since 1h
  haldir events --since 'yesterday 22:00'
  haldir events --since 2030-01-02T12:00:00Z --json
  haldir events --follow`,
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
	cmd.Flags().StringVar(&c.since, "since", "", "start at this `TIME`: "+sinceForms)
	cmd.Flags().BoolVarP(&c.follows, "follow", "f", false, "keep printing new events until you press Ctrl-C")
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
		return errors.Join(explainNotRunning(daemonErr), readErr)
	}
	fmt.Fprintf(c.stderr, "%v. Showing the events stored on disk:\n", daemonErr)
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
			return explainNotRunning(err)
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
