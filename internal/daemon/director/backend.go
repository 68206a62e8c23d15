package director

import (
	"cmp"
	"context"
	"fmt"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/handover"
	"github.com/haldir-lb/haldir/internal/daemon/reload"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/statefile"
)

// backend implements api.Backend. It decides which procedure a request needs, and answers the requests that only read.
type backend struct {
	*handover.Procedures // for Failover and Failback
	d                    *Director
}

// Reload implements api.Backend.
func (b backend) Reload(ctx context.Context) (api.ReloadResult, error) {
	return b.Reconfigure(ctx, api.ReconfigureRequest{})
}

// reloadBySignal handles SIGHUP, which the supervisor passes on to the director.
func (b backend) reloadBySignal(ctx context.Context) {
	ctx = api.WithCaller(ctx, func() api.Caller { return api.Caller{User: "SIGHUP"} })
	if _, err := b.Reload(ctx); err != nil {
		b.d.Log.Error("reload failed", "error", err)
	}
}

// Reconfigure implements api.Backend: a reload, a rollback, or a dry run of either. They run
// one after the other.
func (b backend) Reconfigure(ctx context.Context, request api.ReconfigureRequest) (api.ReloadResult, error) {
	wait := request.Confirm.Duration()
	outOfRange := wait < api.MinConfirm || wait > api.MaxConfirm
	if wait != 0 && outOfRange {
		return api.ReloadResult{}, fmt.Errorf("%w: the time to confirm a change must be %v to %v, not %v",
			api.ErrInvalid, api.MinConfirm, api.MaxConfirm, wait)
	}
	plainDryRun := request.DryRun && !request.Pair && !request.Previous
	if change := request.Change; change != nil {
		if !plainDryRun || len(change.Files) == 0 {
			return api.ReloadResult{}, api.Invalid("change: needs files, and dry_run without pair and previous")
		}
	}
	if request.Pair {
		return b.d.pairSync.Reload(ctx, request)
	}
	if request.Previous && !request.DryRun {
		return b.d.pairSync.RollBack(ctx, request)
	}
	return b.d.reloader.Reconfigure(ctx, request, reload.ThisNode)
}

// Confirm implements api.Backend.
func (b backend) Confirm(ctx context.Context) (api.ConfirmResult, error) {
	return b.d.pairSync.Confirm(ctx)
}

// Maintenance implements api.Backend.
func (b backend) Maintenance(ctx context.Context, request api.MaintenanceRequest) (api.MaintenanceResult, error) {
	forOtherNode := request.Node != "" && request.Node != b.d.reloader.State().Config.Node
	if forOtherNode {
		return b.d.pairSync.RequestMaintenance(ctx, request)
	}
	return b.Procedures.Maintenance(ctx, request)
}

// Readers implements api.Backend. It returns the last group even after the group was removed from the
// configuration, because its members may still be connected.
func (b backend) Readers(ctx context.Context) (group string, err error) {
	err = b.d.do(ctx, func() { group = b.d.listeners.socket.readers })
	return group, err
}

// Upgrade implements api.Backend. If the new program accepts the configuration, the supervisor
// ends this director, and the client gets no answer.
func (b backend) Upgrade(ctx context.Context) (api.UpgradeResult, error) {
	d := b.d
	var result api.UpgradeResult
	by := api.CallerOf(ctx).String()
	release, err := b.TakeTurn(ctx)
	if err != nil {
		return result, err
	}
	defer release()
	d.Log.Info("upgrade", "by", by)
	d.record(journal.Event{Kind: journal.KindOperator, Subject: "upgrade", By: by})
	if err := b.awaitDisk(ctx); err != nil {
		result.Refused = err.Error() + ", and a process that waits for a disk cannot be replaced"
		return result, nil
	}
	if err := d.Examine(ctx); err != nil {
		result.Refused = err.Error()
		return result, nil
	}
	if b.filesLackSecrets() {
		result.Refused = "the files do not have the secrets of the running configuration any more: " +
			"run haldir reload first"
		return result, nil
	}
	older := d.NextIsOlder(ctx)
	lingers, err := b.hostLingers(ctx)
	if err != nil {
		return result, err
	}
	if lingers && older {
		result.Refused = "an address lingers, and an older version could leave its rules and routes behind" +
			phrase.Remedy("wait until haldir status shows no linger or relay, then run haldir upgrade")
		return result, nil
	}
	// Messages to the speaker must not be lost with this director. When the speaker answers a request, it has received
	// all earlier messages.
	if _, err := d.speakerState(ctx, speakerTimeout); err != nil {
		return result, err
	}
	requestUpgrade := func() error {
		if older {
			d.ShowVerdict("") // that version may never replace it
		}
		return d.Supervisor.Send(supervisor.KindUpgrade, "", nil)
	}
	if err := d.doUnlessStopping(ctx, requestUpgrade); err != nil {
		return result, err
	}
	<-ctx.Done()
	return result, fmt.Errorf("waiting for the new program: %w", ctx.Err())
}

// awaitDisk waits until the events and the state files are written.
func (b backend) awaitDisk(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, statefile.WriteTimeout)
	defer cancel()
	journalErr := b.d.journal.Wait(ctx)
	filesErr := b.d.files.state.Wait(ctx)
	if err := cmp.Or(journalErr, filesErr); err != nil {
		return fmt.Errorf("writing to %s: %w", b.d.StateDir, err)
	}
	return nil
}

// filesLackSecrets reports whether the running configuration has secrets while the files on disk have none. An earlier
// version of haldir would accept these files, and leak Options.Memory, which holds the secrets, to the programs it
// runs.
func (b backend) filesLackSecrets() bool {
	running := b.d.reloader.State().Config
	if len(running.Secrets) == 0 {
		return false
	}
	files, err := b.d.Load(running, nil)
	return err == nil && len(files.Secrets) == 0 // if loading fails, rely on the new program's check
}
