package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/daemon/director"
	"github.com/haldir-lb/haldir/internal/daemon/notify"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/systemd"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/script"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/vrrp/vrrpsock"
)

// internalCommand returns the hidden command that runs a process of a role.
func internalCommand(role supervisor.Role) string { return "internal-" + string(role) }

func newRole(role supervisor.Role, run func(context.Context, *supervisor.Inherited) error, s *settings) *cobra.Command {
	return &cobra.Command{
		Use:    internalCommand(role),
		Short:  "The " + string(role) + " process, started by haldir run",
		Hidden: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGTERM)
			defer stop()
			inherited, err := supervisor.Inherit(role, newLogger(s.stderr, string(role)))
			if err != nil {
				return err
			}
			defer inherited.Close()
			return run(ctx, inherited)
		},
	}
}

func newSpeaker(s *settings) *cobra.Command {
	var booted bool
	cmd := newRole(supervisor.Speaker, func(ctx context.Context, in *supervisor.Inherited) error {
		return speaker.Run(ctx, in.Links[supervisor.Director], vrrpsock.Network{Deposit: in.Deposit}, booted, in.Orphaned, in.Pulse, newLogger(s.stderr, "speaker"))
	}, s)
	cmd.Flags().BoolVar(&booted, "booted", false, "the host has just booted")
	return cmd
}

func newChecker(s *settings) *cobra.Command {
	return newRole(supervisor.Checker, func(ctx context.Context, in *supervisor.Inherited) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() {
			<-in.Orphaned
			cancel()
		}()
		return checker.Run(ctx, in.Links[supervisor.Director], in.Pulse, newLogger(s.stderr, "checker"))
	}, s)
}

func newDirector(s *settings) *cobra.Command {
	var next string
	cmd := newRole(supervisor.Director, func(ctx context.Context, in *supervisor.Inherited) error {
		log := newLogger(s.stderr, "director")
		reload := make(chan os.Signal, 1)
		signal.Notify(reload, syscall.SIGHUP)
		defer signal.Stop(reload)
		host := apply.NewKernel(s.runDir, log)
		defer host.Close()
		d := director.New(director.Options{
			Path: s.config,
			Load: func(before *config.Config, files []config.Text) (*config.Config, error) {
				c, err := s.loadForDirector(before, files, log)
				if before != nil || supervisor.Restarted() {
					return c, err
				}
				if err == nil {
					err = s.examine(ctx, c)
				}
				if err != nil {
					return nil, &statusError{supervisor.Refused, prefixed(err)}
				}
				return c, nil
			},
			// The running configuration stays valid even if an interface has disappeared.
			LoadTexts: func(texts []config.Text, known config.HostValues) (*config.Config, error) {
				options := s.lenientOptions()
				options.Known = known
				return load.Texts(texts, options)
			},
			Restarted:       supervisor.Restarted(),
			RunDir:          s.runDir,
			StateDir:        s.stateDir,
			UnitDir:         unitDir(),
			Supervisor:      in.Links[supervisor.Supervisor],
			Speaker:         in.Links[supervisor.Speaker],
			Checker:         in.Links[supervisor.Checker],
			Pulse:           in.Pulse,
			Memory:          in.Memory,
			Host:            host,
			RunProgram:      script.RunSafe,
			DropRefusals:    nft.DropRefusals,
			Post:            notify.Post,
			HowToOpen:       firewall.HowToOpen,
			Examine:         func(ctx context.Context) error { return s.examineNext(ctx, next) },
			Peers:           peer.NewUDP(log),
			Streams:         peer.TCP{},
			Keys:            func() ([]secret.Key, error) { return secret.ReadKeys(s.configFolder()) },
			AdvertKeys:      s.readAdvertKeys,
			KeyIsCredential: secret.KeyIsCredential(),
			Listen:          api.Listen,
			Ready:           func() { tellSystemd(log, daemon.SdNotifyReady) },
			Reloading:       func() { tellSystemd(log, daemon.SdNotifyReloading) },
			Release:         release(),
			Log:             log,
		})
		host.Announcer.Sure = d.Sure
		return d.Run(ctx, in.Orphaned, reload)
	}, s)
	cmd.Flags().StringVar(&next, "next-program", "", "program to run after an upgrade")
	return withFlags(cmd, s.addConfig, s.addRunDir, s.addStateDir)
}

// loadForDirector reads the configuration of a director that starts or reloads, and logs the warnings. The parameter
// before is the running configuration, or nil at the start. If the parameter files is not nil, its texts are used
// instead of the files on disk.
func (s *settings) loadForDirector(before *config.Config, files []config.Text, log *slog.Logger) (c *config.Config, err error) {
	if files == nil {
		c, err = load.Files(s.config, s.directorOptions(before))
	} else if files, err = load.Placed(s.config, files); err == nil {
		c, err = load.Texts(files, s.directorOptions(before))
	}
	if err != nil {
		return c, err
	}
	doubts := slices.Concat(c.Faults, c.Warnings)
	for _, doubt := range doubts[:min(len(doubts), config.MostShown)] {
		log.Warn(doubt.Error())
	}
	if before != nil {
		if wrong := worsened(before, c); len(wrong) > 0 {
			return nil, wrong
		}
	}
	return c, nil
}

// unitDir returns systemd's folder for settings that last until the next reboot, or an empty string if systemd did not
// start haldir.
func unitDir() string {
	if os.Getenv("NOTIFY_SOCKET") == "" {
		return ""
	}
	return systemd.RuntimeDir
}

// readAdvertKeys reads the keys that sign VRRP adverts.
func (s *settings) readAdvertKeys() ([]secret.Key, error) {
	keys, err := secret.ReadAdvertKeys(s.configFolder())
	if err == nil && len(keys) == 0 {
		path := filepath.Join(s.configFolder(), secret.PairKey)
		err = fmt.Errorf("hmac needs the key of the pair, and %s does not exist (remedy: haldir pair key > %s, then copy it to the other directors)", path, path)
	}
	return keys, err
}

// configFolder returns the folder of the configuration, which also contains the keys of the pair.
func (s *settings) configFolder() string { return filepath.Dir(load.Main(s.config)) }
