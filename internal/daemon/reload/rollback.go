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
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/internal/util/timex"
)

// Rollback holds the previous configuration, and the time at which it is restored.
type Rollback struct {
	// previous is the configuration that the last change replaced, or nil if there is none.
	previous []config.Text
	secrets  secret.Values // the secrets that the previous configuration read from files
	// Until is when the previous configuration is restored unless an operator confirms the running one. It is zero if
	// no change waits to be confirmed.
	Until time.Time `json:"until"`
	// RolledBack is when a rollback made the running configuration older than the files. It is zero
	// if the node runs the configuration of the files.
	RolledBack time.Time `json:"rolled_back"`
	// From is the node whose files are running here, until they are confirmed and installed. Before is the digest of
	// the configuration that they replaced.
	From   string `json:"from,omitempty"`
	Before string `json:"before,omitempty"`
}

// retryRollback is the pause after a rollback that failed.
const retryRollback = 30 * time.Second

// WaitsOnPair reports whether a change of the pair waits to be confirmed.
func (r Rollback) WaitsOnPair() bool { return r.From != "" && !r.Until.IsZero() }

// changed records a reload or a rollback. The parameter replaced is the configuration that ran before, or nil if
// nothing was different.
func (r *Rollback) changed(now time.Time, request api.ReconfigureRequest, replaced *config.Config) {
	var next Rollback
	switch {
	case replaced == nil:
		next.previous = r.previous
		next.secrets = r.secrets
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

// Confirm makes the last change permanent. With the scope AllNodes, it confirms only a change that was made for the
// whole pair. It calls the function installed as Install does.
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
		return result, api.Invalid("no change waits to be confirmed: the last one was undone at %s",
			s.RolledBack.Local().Format(time.DateTime))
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

// undoUnconfirmed returns to the previous configuration, because the last change was not confirmed in time. Only the
// holder of the turn calls it.
func (r *Reloader) undoUnconfirmed() {
	if !timex.Reached(r.State().Until, time.Now()) {
		return // confirmed at the last moment
	}
	r.env.Log.Warn("the last change was not confirmed: returning to the previous configuration")
	ctx := r.env.As("haldir: not confirmed")
	result, err := r.reconfigure(ctx, api.ReconfigureRequest{Previous: true}, ThisNode)
	if err == nil && !result.Applied {
		err = errors.New(result.Errors[0])
	}
	if err != nil {
		r.env.Log.Error("cannot undo the unconfirmed change", "error", err)
	}
	if !result.Applied {
		r.change(func(s *State) { s.Until = time.Now().Add(retryRollback) })
	}
}
