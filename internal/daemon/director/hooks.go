package director

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/handover"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/notify"
	"github.com/haldir-lb/haldir/internal/statefile"
)

// hooksTimeout is how long a stopping node waits for its last notifications to be delivered.
const hooksTimeout = 10 * time.Second

// hooks runs the operator's notify scripts and webhooks. The Watcher works out which changes to report, and the
// notifier delivers them in the background.
type hooks struct {
	*notify.Watcher
	notifier *notify.Notifier
}

// open creates the watcher and the notifier. The notifier loads the states that the previous director delivered, so
// that hooks don't run again for an unchanged role. record gets a journal event for each delivery.
func (h *hooks) open(o Options, run *statefile.Folder, record func(journal.Event)) {
	done := func(e notify.Event, r notify.Report) { record(deliveryEvent(e.Subject, r)) }
	h.Watcher = notify.NewWatcher()
	h.notifier = notify.New(notify.Options{
		Path: run.Path("notify.json"),
		Run:  o.RunProgram,
		Post: o.Post,
		Done: done,
		Log:  o.Log,
	})
	run.SetAsideDamaged("hooks may run again for an unchanged role", h.notifier.Lost)
}

// deliveryEvent returns the journal event for a notification that was delivered or has failed.
func deliveryEvent(s notify.Subject, r notify.Report) journal.Event {
	e := journal.Event{
		At:      r.At,
		Kind:    journal.KindNotify,
		Subject: s.String(),
		To:      string(r.State),
		Reason:  r.Problem,
		Detail:  fmt.Sprintf("sent to %s in %v", strings.Join(r.To, ", "), r.Took.Round(time.Millisecond)),
	}
	// Move the verdict out of To, or a script that filters events by their new state would count each verdict twice.
	if s.Topic == notify.Verdict {
		e.Detail = fmt.Sprintf("%q %s", e.To, e.Detail)
		e.To = ""
	}
	return e
}

// syncHooks queues a notification for each change that the hooks should hear about. derived is true if this turn
// derived a new desired state, so the pools may have changed.
func (d *Director) syncHooks(v nodeview.View, derived bool) {
	notifier := d.hooks.notifier
	in := notify.Inputs{LinkUp: d.links.up, Health: d.health.verdicts, Begun: notifier.Begun}
	in.Takeovers = func() map[string]journal.Move { return d.alertLog.Takeovers(v) }
	if derived {
		in.Probes = d.health.probes
	}
	work := d.hooks.Advance(v, in)
	for _, e := range work.Removed {
		notifier.Enqueue(e, nil)
	}
	if work.Hooks != nil {
		notifier.Set(work.Hooks)
	}
	for _, e := range work.Events {
		// The notifier calls ready before it runs the hooks. It stays nil for other states, so that the hooks for a
		// stop run immediately, while a master still holds its VIPs.
		var ready func(context.Context)
		switch e.State {
		case notify.Master, notify.Backup, notify.Offered:
			ready = func(ctx context.Context) { d.awaitSettled(ctx, e.Subject) }
		}
		notifier.Enqueue(e, ready)
	}
}

// awaitSettled delays a hook until the kernel is in the desired state and, on a master, the cloud addresses of the
// blocks that s covers have moved to this node. It gives up after settleTimeout, in which case the status shows what's
// wrong.
func (d *Director) awaitSettled(ctx context.Context, s notify.Subject) {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	if _, err := d.awaitHost(ctx); err != nil {
		return
	}
	isArriving := func(block string) bool { return d.resources.Report(block).Arriving }
	for {
		var seen nodeview.View
		var arriving bool
		err := d.do(ctx, func() {
			seen.Changed = d.changed
			arriving = slices.ContainsFunc(s.Blocks(d.index.Config), isArriving)
		})
		if err != nil {
			return
		}
		if !arriving {
			return
		}
		if err := seen.AwaitChange(ctx); err != nil {
			return
		}
	}
}

// close shuts down the notifier. If the node is stopping, it waits up to hooksTimeout for the remaining notifications.
// Otherwise the director is crashing, so it leaves them for its replacement to deliver.
func (h *hooks) close(c *config.Config, stopping bool) {
	timeout := time.Duration(0)
	if stopping {
		leftAfterHandover := stopBudget - handover.Timeout(c.VRRP)
		timeout = min(hooksTimeout, leftAfterHandover)
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	h.notifier.Close(ctx)
	if stopping {
		if err := statefile.Remove(h.notifier.Path); err != nil {
			h.notifier.Log.Warn("cannot remove the list of delivered notifications", "error", err)
		}
	}
}
