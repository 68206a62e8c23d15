package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// Without a terminal, a wait prints a line when the counts have changed, but not more often than minProgressPause, and
// at least every maxProgressPause.
const (
	minProgressPause = 5 * time.Second
	maxProgressPause = time.Minute
)

// addLinger adds the flag --linger, which leaves *linger nil unless it's given.
func addLinger(cmd *cobra.Command, linger **api.Milliseconds) {
	const usage = "give open connections this `duration` to finish, whatever the config says (0s cuts them)"
	cmd.Flags().Func("linger", usage, func(text string) error {
		duration, err := time.ParseDuration(text)
		if err != nil {
			return errors.New("write a duration such as 90s, 30m or 2h")
		}
		*linger = new(api.MillisecondsOf(duration))
		return nil
	})
}

// awaitLinger waits until no connection lingers on a node, and shows the progress. An empty name means this node.
func (o *output) awaitLinger(ctx context.Context, client *api.Client, node string) error {
	ctx, stop := interruptible(ctx)
	defer stop()
	defer showProgress(o.stderr, "")
	began := time.Now()
	var printed string // the counts in the last line
	var printedAt time.Time
	for first := true; ; first = false {
		s, err := client.Status(ctx)
		if err != nil && ctx.Err() == nil { // an interrupt is reported below
			return fmt.Errorf("waiting for lingering connections: %w", err)
		}
		progress, counts, lingers := lingerProgress(s, node)
		if err == nil && !lingers {
			if !first {
				o.printLingerEnd(ctx, client, began)
			}
			return nil
		}
		pause := time.Since(printedAt)
		due := pause >= maxProgressPause || (counts != printed && pause >= minProgressPause)
		if due && err == nil && !o.json && !isTerminal(o.stderr) { // a terminal shows the progress line instead
			o.progressf("%s", progress)
			printed, printedAt = counts, time.Now()
		}
		showProgress(o.stderr, progress)
		if syncx.Sleep(ctx, drainPollInterval) != nil {
			return errors.New("interrupted; connections still linger (haldir status shows them)")
		}
	}
}

// printLingerEnd prints the events of lingers since a time, which say whether the connections have finished.
func (o *output) printLingerEnd(ctx context.Context, client *api.Client, since time.Time) {
	if o.json {
		return
	}
	showProgress(o.stderr, "")
	result, err := client.Events(ctx, api.EventsRequest{Since: since})
	if err != nil {
		o.progressf("cannot tell whether all connections have finished: %v", err)
		return
	}
	for _, e := range result.Events {
		if e.Kind == journal.KindLinger && e.Reason != "" {
			o.progressf("linger of %s: %s (%s)", e.Subject, e.To, phrase.Join(e.Reason, e.Detail))
		}
	}
}

// lingerProgress returns render.LingerProgress for the connections that linger on a node, and whether there are any.
func lingerProgress(s api.Status, node string) (line, counts string, lingers bool) {
	if node == "" || node == s.Node {
		line, counts = render.LingerProgress(s.Lingers)
		return line, counts, len(s.Lingers) > 0
	}
	var reported []api.LingerStatus
	for _, r := range s.Relays {
		lingers = lingers || r.To == node
		if r.To == node && r.Linger != nil {
			reported = append(reported, *r.Linger)
		}
	}
	if len(reported) == 0 {
		return "waiting for the connections on " + node, "", lingers
	}
	line, counts = render.LingerProgress(reported)
	return node + ": " + line, counts, lingers
}
