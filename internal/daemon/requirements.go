package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/linux/privilege"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// answerTimeout is how long a running haldir may take to answer at its API socket.
const answerTimeout = 5 * time.Second

// checkStart checks that this host meets the requirements of the configuration, and that no other haldir is running.
// It changes nothing.
func (d Daemon) checkStart(ctx context.Context, cfg *config.Config) error {
	if err := d.checkHost(ctx, cfg); err != nil {
		return err
	}
	socket := cmp.Or(cfg.API.Socket, d.defaultSocket())
	return checkNotRunning(ctx, socket)
}

// checkFiles returns why the next start would refuse the files of the configuration, or leave some of them out.
func (d Daemon) checkFiles(ctx context.Context) error {
	options := d.Config.DirectorOptions(nil)
	options.Ahead = true // that start may get other credentials
	cfg, err := load.Files(d.Config.Path, options)
	switch {
	case err != nil:
		return err
	case cfg.LeftOut != "":
		return errors.New(cfg.LeftOut)
	}
	return d.checkHost(ctx, cfg)
}

// defaultSocket returns the path of the API socket if the configuration names none.
func (d Daemon) defaultSocket() string { return filepath.Join(d.RunDir, api.SocketName) }

// checkNotRunning returns an error if a running haldir answers at the API socket.
func checkNotRunning(ctx context.Context, socket string) error {
	if info, err := os.Lstat(socket); err == nil && info.Mode().Type() != fs.ModeSocket {
		return nil // another file is there, so no haldir listens
	}
	bounded, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	_, err := api.NewSoleClient(socket).Status(bounded)
	switch {
	case err == nil:
		return fmt.Errorf("haldir is already running: it answers at %s", socket)
	case !errors.Is(err, api.ErrNotRunning):
		return fmt.Errorf("checking whether haldir is already running: %w", err)
	}
	return nil
}

// checkHost checks that this host meets the requirements of the configuration.
func (d Daemon) checkHost(ctx context.Context, cfg *config.Config) error {
	if err := privilege.Check(); err != nil {
		return err
	}
	if cfg.UsesHMAC() {
		if _, err := d.readAdvertKeys(); err != nil {
			return err
		}
	}
	if len(cfg.Services) > 0 {
		host := apply.NewKernel(d.RunDir, slog.New(slog.DiscardHandler))
		defer host.Close()
		if _, err := host.IPVS().Read(ctx); err != nil {
			return fmt.Errorf("the configuration has %s: %w", phrase.Count(len(cfg.Services), "service"), err)
		}
	}
	return nil
}
