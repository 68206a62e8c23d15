package director

import (
	"context"
	"fmt"
	"os"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// Upgrade implements api.Backend. If the new program accepts the configuration, the supervisor
// ends this director, and the client gets no answer.
func (d *Director) Upgrade(ctx context.Context) (api.UpgradeResult, error) {
	var result api.UpgradeResult
	by := api.CallerOf(ctx).String()
	done, err := takeTurn(ctx, d.operations, "operation")
	if err != nil {
		return result, err
	}
	defer done()
	d.Log.Info("upgrade", "by", by)
	d.happened(journal.Event{Kind: journal.KindOperator, Subject: "upgrade", By: by})
	if err := d.Examine(ctx); err != nil {
		result.Refused = err.Error()
		return result, nil
	}
	if refused, err := d.leavesSecrets(ctx); err != nil || refused {
		result.Refused = "the files do not have the secrets of the running configuration any more: run haldir reload first"
		return result, err
	}
	// Messages to the speaker must not be lost with this director. When the speaker answers a request, it has received
	// all earlier messages.
	if _, err := d.fetchSpeakerState(ctx); err != nil {
		return result, err
	}
	if err := d.doUnlessStopping(ctx, func() error { return d.Supervisor.Send(supervisor.KindUpgrade, "", nil) }); err != nil {
		return result, err
	}
	<-ctx.Done()
	return result, fmt.Errorf("waiting for the new program: %w", ctx.Err())
}

// leavesSecrets reports whether the running configuration has secrets while the files on disk have none. An earlier
// version of haldir would accept these files, and leak Options.Memory, which holds the secrets, to the programs it runs.
func (d *Director) leavesSecrets(ctx context.Context) (bool, error) {
	var running *config.Config
	if err := d.doUnlessStopping(ctx, func() error { running = d.config; return nil }); err != nil || len(running.Secrets) == 0 {
		return false, err
	}
	files, err := d.Load(running, nil)
	return err == nil && len(files.Secrets) == 0, nil // if loading fails, rely on the new program's check
}

// reportReady reports to the supervisor that the speaker has received the latest configuration of this director. Before
// that, neither process may be replaced, because the message would reach a new process that does not know the roles.
func (d *Director) reportReady(s speaker.State) {
	if s.Configured && s.ID >= d.lastConfigureID {
		d.send(d.Supervisor, supervisor.KindReady, "", supervisor.Ready{Director: os.Getpid(), Speaker: s.PID})
	}
}
