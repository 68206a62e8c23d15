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

// answerTimeout is how long checkNotRunning waits for an answer on the API socket.
const answerTimeout = 5 * time.Second

// checkStart returns an error if this host doesn't meet the config's requirements or another haldir is already running.
// It changes nothing.
func (d Daemon) checkStart(ctx context.Context, cfg *config.Config) error {
	if err := d.checkHost(ctx, cfg); err != nil {
		return err
	}
	socket := cmp.Or(cfg.API.Socket, d.defaultSocket())
	return checkNotRunning(ctx, socket)
}

// checkFiles checks the config files as they are on disk now. It returns an error if the next start would refuse them
// or would skip the files in conf.d, or if this host doesn't meet their requirements.
func (d Daemon) checkFiles(ctx context.Context) error {
	options := d.Config.DirectorOptions(nil)
	options.Ahead = true // systemd may pass different credentials to the next start
	cfg, err := load.Files(d.Config.Path, options)
	switch {
	case err != nil:
		return err
	case cfg.LeftOut != "":
		return errors.New(cfg.LeftOut)
	}
	return d.checkHost(ctx, cfg)
}

// defaultSocket returns the path of the API socket that's used if the config doesn't set one.
func (d Daemon) defaultSocket() string { return filepath.Join(d.RunDir, api.SocketName) }

// checkNotRunning returns an error if a running haldir answers on the API socket, or if it can't tell whether one is
// running.
func checkNotRunning(ctx context.Context, socket string) error {
	if info, err := os.Lstat(socket); err == nil && info.Mode().Type() != fs.ModeSocket {
		return nil // the file isn't a socket, so no haldir can be listening on it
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

// checkHost returns an error if haldir lacks the privileges it needs, or if the config needs keys for signing adverts
// or IPVS and they aren't available.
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
