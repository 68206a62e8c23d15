package director

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/util/secret"
)

// rollback holds the previous configuration, and the time at which it is restored.
type rollback struct {
	// previous is the configuration that the last change replaced, or nil if there is none.
	previous []config.Text
	secrets  secret.Values // the secrets that the previous configuration read from files
	// Until is when the previous configuration is restored unless an operator confirms the running one. It is zero if no
	// change waits to be confirmed.
	Until time.Time `json:"until"`
	// RolledBack is when a rollback made the running configuration older than the files. It is zero
	// if the node runs the configuration of the files.
	RolledBack time.Time `json:"rolled_back"`
	// From is the node whose files are running here, until they are confirmed and installed. Before is the digest of the
	// configuration that they replaced.
	From   string `json:"from,omitempty"`
	Before string `json:"before,omitempty"`
}

// retryRollback is the pause after a rollback that failed.
const retryRollback = 30 * time.Second

// waitsOnPair reports whether a change of the pair waits to be confirmed.
func (r *rollback) waitsOnPair() bool { return r.From != "" && !r.Until.IsZero() }

// changed records a reload or a rollback. The parameter replaced is the configuration that ran before, or nil if nothing
// was different.
func (r *rollback) changed(now time.Time, request api.ReconfigureRequest, replaced *config.Config) {
	var next rollback
	switch {
	case replaced == nil:
		next.previous, next.secrets = r.previous, r.secrets
	case r.Until.IsZero(): // a second rollback must not return to an unconfirmed change
		next.previous, next.secrets = replaced.Texts, replaced.Secrets
		if request.Confirm != 0 {
			next.Until = now.Add(request.Confirm.Duration())
		}
	}
	if request.Change != nil && replaced != nil {
		next.From, next.Before = request.Change.From, replaced.Digest()
	}
	*r = next
}

// confirm makes the last change permanent. If pair is set, it confirms only a change that was made for the whole pair.
func (d *Director) confirm(ctx context.Context, pair bool) (result api.ConfirmResult, err error) {
	free, err := takeTurn(ctx, d.reloads, "reload")
	if err != nil {
		return result, err
	}
	defer free()
	err = d.doUnlessStopping(ctx, func() error {
		switch {
		case pair && d.rollback.From == "":
			return api.Invalid("no change of the pair waits to be confirmed")
		case d.rollback.Until.IsZero():
			return fmt.Errorf("%w: no change waits to be confirmed", api.ErrInvalid)
		}
		result.Until, d.rollback.Until = d.rollback.Until, time.Time{}
		return nil
	})
	if err != nil {
		return result, err
	}
	_ = d.remember()
	d.keepChange()
	d.happened(journal.Event{Kind: journal.KindReload, To: "confirmed", By: api.CallerOf(ctx).String()})
	err = d.do(ctx, func() { // the status also shows these problems, and the failed steps are retried
		if problem := cmp.Or(d.sharing.uninstalled, d.unsaved.Text()); problem != "" {
			result.Unstored = []api.Unstored{{Node: d.config.Node, Problem: problem}}
		}
	})
	return result, err
}

// rereadFiles checks whether the files match the running configuration again, because an operator has corrected them. If
// so, the status stops reporting a difference. The loop calls rereadFiles once a second.
func (d *Director) rereadFiles() {
	if d.rollback.RolledBack.IsZero() || d.stopping || d.rereading {
		return
	}
	running, last := d.config, d.reread
	d.rereading = true
	go func() { // the disk may hang, even after the end of the director
		stamp, err := load.Stamp(d.Path)
		same := false
		if err == nil && stamp != last {
			files, wrong := d.Load(running, nil)
			same = wrong == nil && len(load.Changes(running, files)) == 0
		}
		_ = d.do(d.background, func() {
			if d.rereading = false; err == nil {
				d.reread = stamp
			}
			if same && d.config == running {
				d.rollback.RolledBack = time.Time{}
			}
		})
	}()
}

// undoUnconfirmed starts a rollback if the last change was not confirmed in time. The loop calls it
// once a second.
func (d *Director) undoUnconfirmed(now time.Time) {
	if !reached(d.rollback.Until, now) {
		return
	}
	ctx := api.WithCaller(d.background, func() api.Caller { return api.Caller{User: "haldir: not confirmed"} })
	d.betweenReloads(func() { // an operator may be confirming it
		d.Log.Warn("the last change was not confirmed: returning to the previous configuration")
		result, err := d.reconfigure(ctx, api.ReconfigureRequest{Previous: true}, true)
		if err == nil && !result.Applied {
			err = errors.New(result.Errors[0])
		}
		if err != nil {
			d.Log.Error("cannot undo the unconfirmed change", "error", err)
		}
		if !result.Applied {
			_ = d.do(ctx, func() { d.rollback.Until = time.Now().Add(retryRollback) })
		}
	})
}
