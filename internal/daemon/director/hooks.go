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
	"github.com/haldir-lb/haldir/internal/util/statefile"
)

// hooksTimeout is how long a stop waits for the last notifications.
const hooksTimeout = 10 * time.Second

// hooks passes the events of the watcher to the notifier.
type hooks struct {
	*notify.Watcher
	notifier *notify.Notifier
}

// open creates the notifier, which loads the states that the previous director delivered.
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

// deliveryEvent returns the event of a notification that was sent, or has failed.
func deliveryEvent(s notify.Subject, r notify.Report) journal.Event {
	e := journal.Event{
		At:      r.At,
		Kind:    journal.KindNotify,
		Subject: s.String(),
		To:      string(r.State),
		Reason:  r.Problem,
		Detail:  fmt.Sprintf("sent to %s in %v", strings.Join(r.To, ", "), r.Took.Round(time.Millisecond)),
	}
	if s.Topic == notify.Verdict { // a script that selects by the new state would count each verdict twice
		e.Detail = fmt.Sprintf("%q %s", e.To, e.Detail)
		e.To = ""
	}
	return e
}

// syncHooks queues the events for the hooks. The argument derived is true if the desired state is new.
func (d *Director) syncHooks(v nodeview.View, derived bool) {
	notifier := d.hooks.notifier
	in := notify.Inputs{LinkUp: d.links.up, Health: d.health.verdicts, Begun: notifier.Begun}
	in.Failures = func() map[string]string { return d.alertLog.Failures(v) }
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
		// The notifier calls ready before the hooks. It stays nil for other states, so that the hooks of a stop run at
		// once, while a master still has its addresses.
		var ready func(context.Context)
		switch e.State {
		case notify.Master, notify.Backup, notify.Offered:
			ready = func(ctx context.Context) { d.awaitSettled(ctx, e.Subject) }
		}
		notifier.Enqueue(e, ready)
	}
}

// awaitSettled waits until the host is in its desired state and, on a master, the pulled resources of a subject have
// arrived. After settleTimeout it returns anyway; the status shows the reason.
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

// close waits for the last notifications of a stop, for a limited time. After a crash the next director delivers the
// rest.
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
