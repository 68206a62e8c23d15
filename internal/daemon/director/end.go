package director

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/supervisor"
)

const (
	// finishBound is how long the last changes to the host may take.
	finishBound = 10 * time.Second
	// syncFlush is how long the kernel may buffer the state of a connection before it sends it to the
	// backup (IPVS_SYNC_FLUSH_TIME is 2 s), with a margin.
	syncFlush = 2500 * time.Millisecond
)

// finish removes our addresses and services after the handover, and then stops the sync daemons.
func (d *Director) finish() error {
	ctx, cancel := context.WithTimeout(context.Background(), finishBound)
	defer cancel()
	d.Pulse.Beat(supervisor.Director, endBound)
	d.roles.stop(time.Now())
	d.sendToPeers(time.Now()) // otherwise the peers notice the stop only from the silence
	outcome, err := d.applier.Wait(ctx, d.update())
	if err == nil && len(d.syncDaemons()) > 0 {
		// Connections that the kernel has not sent yet would be lost with the daemon.
		time.Sleep(syncFlush)
		d.finished = true
		outcome, err = d.applier.Wait(ctx, d.update())
	}
	if err != nil {
		err = fmt.Errorf("waiting until addresses and services are removed: %w", err)
	}
	return errors.Join(err, outcome.Err())
}

// restoreHost restores the original settings of the host after the applier has ended, and removes the
// saved configuration.
func (d *Director) restoreHost() error {
	ctx, cancel := context.WithTimeout(context.Background(), kernelBound)
	defer cancel()
	if len(d.units) > 0 {
		_ = d.DropRefusals(nil) // applyRefusals has logged why the kernel does not support refusals
	}
	return errors.Join(d.applier.Restore(ctx), d.forgetLastConfig())
}
