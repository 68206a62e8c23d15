package main

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/linux/systemd"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/script"
	"github.com/haldir-lb/haldir/vrrp/vrrpsock"
)

func newCleanup(s *settings) *cobra.Command {
	return withFlags(&cobra.Command{
		Use:   "cleanup",
		Short: "Resign and remove the addresses after a crash",
		Long: `Clean up after all processes of this node have died. The virtual routers resign, and
units that run only on the master are stopped. Once the successor is heard, the virtual
addresses are removed and the kernel parameters restored. IPVS entries stay, and the
next start adopts them. The systemd unit runs this command. It does nothing while haldir
runs. If only the supervisor has died, the command waits until the other processes have
handed over.`,
		Example: "  haldir cleanup",
		RunE:    func(cmd *cobra.Command, _ []string) error { return s.cleanup(cmd.Context()) },
	}, s.addSocket)
}

const (
	// orphanBound is longer than the longest handover.
	orphanBound = 140 * time.Second
	// orphanPoll is how often to check whether the orphaned director has ended.
	orphanPoll = 20 * time.Millisecond
)

// directorRuns reports whether a director process is running and continues to run. A director process whose
// supervisor has died hands over, undoes its changes and exits, so directorRuns waits up to orphanBound for its end.
func (s *settings) directorRuns(ctx context.Context) bool {
	client := api.NewSoleClient(s.socketPath())
	for over := time.Now().Add(orphanBound); time.Now().Before(over); time.Sleep(orphanPoll) {
		if _, err := client.Status(ctx); err != nil {
			return false
		}
	}
	return true
}

func (s *settings) cleanup(ctx context.Context) error {
	log := newLogger(s.stderr, "cleanup")
	if err := privileged(); err != nil {
		return usage(err)
	}
	// The lock is held while haldir runs, even if its director does not answer.
	switch lock, err := supervisor.Lock(s.runDir); {
	case err == nil:
		defer lock.Close()
	case errors.Is(err, supervisor.ErrLocked):
		log.Info("haldir is running; nothing to clean up")
		return nil
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if s.directorRuns(ctx) {
		log.Info("haldir is running with a different run directory; nothing to clean up")
		return nil
	}
	return s.cleanHost(ctx, log)
}

// cleanHost removes the leftovers of a dead director from the host.
func (s *settings) cleanHost(ctx context.Context, log *slog.Logger) error {
	host := apply.NewKernel(s.runDir, log)
	defer host.Close()
	return apply.Cleanup(ctx, s.runDir, host, vrrpsock.Network{}, systemd.Systemd{Run: script.RunSafe}.Cleanup, log)
}
