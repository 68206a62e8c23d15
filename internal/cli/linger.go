package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// awaitLinger waits until no connection lingers on a node, and shows the progress. An empty name means this node.
func (o *output) awaitLinger(ctx context.Context, client *api.Client, node string) error {
	ctx, stop := interruptible(ctx)
	defer stop()
	defer showProgress(o.stderr, "")
	began := time.Now()
	for first := true; ; first = false {
		s, err := client.Status(ctx)
		if err != nil && ctx.Err() == nil { // an interrupt is reported below
			return fmt.Errorf("waiting for lingering connections: %w", err)
		}
		progress, lingers := lingerProgress(s, node)
		if err == nil && !lingers {
			if !first {
				o.printLingerEnd(ctx, client, began)
			}
			return nil
		}
		announce := first && !o.json
		if announce && !isTerminal(o.stderr) { // a terminal shows the progress line instead
			o.progressf("%s", progress)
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

// lingerProgress returns a line about the connections that linger on a node, and whether there are any.
func lingerProgress(s api.Status, node string) (line string, lingers bool) {
	if node == "" || node == s.Node {
		return render.LingerProgress(s.Lingers), len(s.Lingers) > 0
	}
	lingers = slices.ContainsFunc(s.Relays, func(r api.RelayStatus) bool { return r.To == node })
	return "waiting for the connections on " + node, lingers
}
