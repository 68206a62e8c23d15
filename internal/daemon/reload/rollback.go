package reload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/timex"
)

// Rollback holds what's needed to undo the last config change: the previous config and, if the change still has to be
// confirmed, the deadline.
type Rollback struct {
	// previous is the text of the config that the last change replaced, or nil if there's nothing to roll back to.
	previous []config.Text
	secrets  secret.Values // the secrets that the previous config read from files
	// Until is when the previous config will be restored unless an operator confirms the running one. It's zero if no
	// change is waiting to be confirmed.
	Until time.Time `json:"until"`
	// Changed is when the last change was made, or zero if that was a rollback. DownBefore is what wasn't being served
	// at that time, and is therefore no reason to undo the change.
	Changed    time.Time `json:"changed,omitzero"`
	DownBefore Down      `json:"down_before,omitzero"`
	// RolledBack is when a rollback left the node running an older config than the one in its config files. It's zero
	// if that isn't the case.
	RolledBack time.Time `json:"rolled_back"`
	// From is the node on which haldir reload --pair was run to make the last change. It's cleared once that change has
	// been confirmed and is in this node's config files. Before is the digest of the config that the change replaced.
	From   string `json:"from,omitempty"`
	Before string `json:"before,omitempty"`
}

// retryRollback is how long to wait before retrying an automatic rollback that failed.
const retryRollback = 30 * time.Second

// WaitsOnPair reports whether a change made with haldir reload --pair is waiting to be confirmed.
func (r Rollback) WaitsOnPair() bool { return r.From != "" && !r.Until.IsZero() }

// ChangedWhileServed returns Changed, or zero if some clients already weren't being served then.
func (r Rollback) ChangedWhileServed() time.Time {
	if !r.DownBefore.isEmpty() {
		return time.Time{}
	}
	return r.Changed
}

// changed updates r after a reload or rollback, and starts the confirmation timer if the request asks for one. replaced
// is the config that was running before, or nil if the new one is no different.
func (r *Rollback) changed(now time.Time, request api.ReconfigureRequest, replaced *config.Config) {
	var next Rollback
	switch {
	case replaced == nil:
		next.previous = r.previous
		next.secrets = r.secrets
		next.Changed = r.Changed
		next.DownBefore = r.DownBefore
		if request.Change != nil { // a confirmed change may still have to be installed
			next.From = r.From
			next.Before = r.Before
		}
	case r.Until.IsZero(): // a second rollback must not return to an unconfirmed change
		next.previous = replaced.Texts
		next.secrets = replaced.Secrets
		if request.Confirm != 0 {
			next.Until = now.Add(request.Confirm.Duration())
		}
	}
	if request.Change != nil && replaced != nil {
		next.From = request.Change.From
		next.Before = replaced.Digest()
	}
	*r = next
}

// Confirm makes the last config change permanent by stopping its rollback timer. With the scope AllNodes, it only
// confirms a change made with haldir reload --pair. For such a change, it also writes the config files and calls
// installed, as Install does.
func (r *Reloader) Confirm(
	ctx context.Context, scope Scope, installed func(Installed),
) (result api.ConfirmResult, err error) {
	if err := r.takeTurn(ctx); err != nil {
		return result, err
	}
	defer r.turn.Release()
	s := r.State()
	switch {
	case r.stopping.Load():
		return result, nodeview.ErrStopping
	case scope == AllNodes && s.From == "":
		return result, api.Invalid("no change of the pair waits to be confirmed")
	case s.Until.IsZero() && !s.RolledBack.IsZero():
		return result, api.Invalid("no change waits to be confirmed: the last one was undone at %s%s",
			s.RolledBack.Local().Format(time.DateTime), phrase.IfSet(", because it caused an outage: %s", s.Outage))
	case s.Until.IsZero():
		return result, fmt.Errorf("%w: no change waits to be confirmed", api.ErrInvalid)
	}

	result.Until = s.Until
	r.change(func(s *State) { s.Until = time.Time{} })
	_ = r.Remember()
	r.install(installed)
	r.env.Record(journal.Event{Kind: journal.KindReload, To: "confirmed", By: api.CallerOf(ctx).String()})
	// The status also shows these problems, and the failed steps are retried.
	problem := cmp.Or(r.env.Problems.Err(uninstalled), r.env.Problems.Err(unsaved))
	if problem != nil {
		result.Unstored = []api.Unstored{{Node: s.Config.Node, Problem: problem.Error()}}
	}
	return result, nil
}

// undoUnconfirmed rolls back to the previous config if the last change wasn't confirmed in time. If that fails, it
// schedules another attempt after retryRollback. The caller must hold r.turn.
func (r *Reloader) undoUnconfirmed() {
	s := r.State()
	if !timex.Reached(s.Until, time.Now()) {
		return // confirmed at the last moment
	}
	r.env.Log.Warn("the last change was not confirmed: returning to the previous configuration")
	ctx := r.env.As("haldir: not confirmed")
	switch undone := r.undo(ctx); {
	case !undone:
		r.change(func(s *State) { s.Until = time.Now().Add(retryRollback) })
	case s.WaitsOnPair(): // their timers may have started much later
		r.env.Go(func() { r.undoOnPartners(ctx) })
	}
}

// undo rolls back an unconfirmed change on this node, and reports whether it did. The caller must hold r.turn.
func (r *Reloader) undo(ctx context.Context) bool {
	result, err := r.reconfigure(ctx, api.ReconfigureRequest{Previous: true}, ThisNode)
	if err == nil && !result.Applied {
		err = errors.New(result.Errors[0])
	}
	if err != nil {
		r.env.Log.Error("cannot undo the unconfirmed change", "error", err)
	}
	return result.Applied
}
