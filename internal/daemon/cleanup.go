package daemon

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/linux/systemd"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/script"
	"github.com/haldir-lb/haldir/vrrp/vrrpsock"
)

const (
	// orphanTimeout is longer than the longest handover.
	orphanTimeout = 140 * time.Second
	// orphanPollInterval is how often to check whether the orphaned director has ended.
	orphanPollInterval = 20 * time.Millisecond
)

// directorLock is the file in the run directory that each director process locks until it has restored the host. It
// stops answering at its API before that.
const directorLock = "director.lock"

// directorRuns reports whether a director process is running and continues to run. A director process whose
// supervisor has died hands over, undoes its changes and exits, so directorRuns waits up to orphanTimeout for its end.
// One that does not answer after that time hangs, and does not count.
func (d Daemon) directorRuns(ctx context.Context, socket string) bool {
	client := api.NewSoleClient(socket)
	answers := func() bool {
		_, err := client.Status(ctx)
		return err == nil
	}
	deadline := time.Now().Add(orphanTimeout)
	for time.Now().Before(deadline) {
		// The lock is missing for an older version, for another run directory, and after the removal of this one.
		locked, _ := supervisor.Locked(d.RunDir, directorLock)
		if !locked && !answers() {
			return false
		}
		time.Sleep(orphanPollInterval)
	}
	return answers()
}

// Cleanup restores the host after all processes have died. It does nothing while haldir runs, or answers at the API
// socket.
func (d Daemon) Cleanup(ctx context.Context, socket string) error {
	log := d.Log.Logger
	// The lock is held while haldir runs, even if its director does not answer.
	lock, err := supervisor.Lock(d.RunDir)
	switch {
	case err == nil:
		defer lock.Close()
	case errors.Is(err, supervisor.ErrLocked):
		log.Info("haldir is running; nothing to clean up")
		return nil
	case errors.Is(err, fs.ErrNotExist): // without a run directory, there is no lock to take
	default:
		return err
	}
	if d.directorRuns(ctx, socket) {
		log.Info("haldir is running with a different run directory; nothing to clean up")
		return nil
	}
	return d.cleanHost(ctx, log)
}

// cleanHost removes the leftovers of a dead director from the host.
func (d Daemon) cleanHost(ctx context.Context, log *slog.Logger) error {
	host := apply.NewKernel(d.RunDir, log)
	defer host.Close()
	units := systemd.Systemd{Run: script.RunSafe}
	return apply.Cleanup(ctx, d.RunDir, host, vrrpsock.Network{}, units.Cleanup, log)
}

// Vanish silently takes the virtual addresses from the host of a node that a drill has killed.
func Vanish(ctx context.Context, runDir string) error {
	host := apply.NewKernel(runDir, slog.New(slog.DiscardHandler))
	defer host.Close()
	return apply.Vanish(ctx, host)
}
