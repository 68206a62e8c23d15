package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// awaitLinger waits until no connection lingers on a node, and shows the progress. An empty name means this node.
func (o *output) awaitLinger(ctx context.Context, client *api.Client, node string) error {
	ctx, stop := interruptible(ctx)
	defer stop()
	defer showProgress(o.stderr, "")
	for first := true; ; first = false {
		s, err := client.Status(ctx)
		if err != nil && ctx.Err() == nil { // an interrupt is reported below
			return fmt.Errorf("waiting for the connections that linger: %w", err)
		}
		progress, lingers := lingerProgress(s, node)
		if err == nil && !lingers {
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

// lingerProgress returns a line about the connections that linger on a node, and whether there are any.
func lingerProgress(s api.Status, node string) (line string, lingers bool) {
	if node == "" || node == s.Node {
		return render.LingerProgress(s.Lingers), len(s.Lingers) > 0
	}
	lingers = slices.ContainsFunc(s.Relays, func(r api.RelayStatus) bool { return r.To == node })
	return "waiting for the connections on " + node, lingers
}
