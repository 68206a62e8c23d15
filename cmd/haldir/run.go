package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// answerBound is how long a running haldir may take to answer at its API socket.
const answerBound = 5 * time.Second

// justBooted is how long after a boot haldir assumes that the host's links might have only just come up. The kernel
// does not report when a link came up.
const justBooted = time.Minute

func newRun(s *settings) *cobra.Command {
	var uptime time.Duration
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run the daemon: VRRP, addresses, IPVS, health checks, API",
		Long: `Run the daemon in the foreground: VRRP, addresses, IPVS, health checks, API.

On SIGTERM it hands over first, then undoes its changes to the host and ends.
On SIGHUP it reads the configuration again. If the configuration is invalid, or
the host lacks something that it needs, the command ends with status 2 and
changes nothing.`,
		Example: "  haldir run\n  haldir run -c /etc/haldir/haldir.toml --node lvs2",
		RunE:    func(cmd *cobra.Command, _ []string) error { return s.run(cmd.Context(), uptime) },
	}
	cmd.Flags().DurationVar(&uptime, "uptime", supervisor.Uptime(), "time since this host booted")
	_ = cmd.Flags().MarkHidden("uptime") // the flag exists
	return withFlags(cmd, s.addConfig, s.addRunDir, s.addStateDir)
}

func (s *settings) run(ctx context.Context, uptime time.Duration) error {
	booted := uptime < justBooted && !supervisor.Upgraded()
	log, next := newLogger(s.stderr, "supervisor"), installed()
	undo, err := s.makeRunDir()
	if err != nil {
		return usage(err)
	}
	if err := s.recoverDrill(); err != nil {
		log.Warn("undoing the fault of an interrupted drill failed", "error", err)
	}
	signals := supervisor.Listen()
	defer signals.Close()

	watchdog, err := daemon.SdWatchdogEnabled(false) // zero without systemd's watchdog
	if err != nil {
		log.Warn("reading the timeout of systemd's watchdog", "error", err)
	}
	setWatchdog := func(timeout time.Duration) {
		if watchdog > 0 {
			tellSystemd(log, fmt.Sprintf("WATCHDOG_USEC=%d", timeout.Microseconds()))
		}
	}
	if supervisor.Upgraded() {
		setWatchdog(watchdog) // the previous program turned it off
	}
	err = supervisor.Run(supervisor.Config{
		RunDir: s.runDir,
		Command: func(role supervisor.Role, upgraded bool) *exec.Cmd {
			args := []string{internalCommand(role)}
			if role == supervisor.Director {
				args = append(args, "--run-dir", s.runDir, "--state-dir", s.stateDir, "--next-program", next)
				args = append(args, s.configArgs()...)
			}
			if role == supervisor.Speaker && booted {
				args, booted = append(args, "--booted"), false // only the first speaker
			}
			path := next
			if !upgraded {
				path = program(next)
			}
			cmd := exec.Command(path, args...)
			cmd.Args[0] = os.Args[0]
			cmd.Stdout, cmd.Stderr = s.stdout, s.stderr
			return cmd
		},
		Become: func(variable string) error {
			setWatchdog(0) // the new program may be an earlier version, which sends no heartbeats to systemd
			defer setWatchdog(watchdog)
			return signals.Exec(next, os.Args, append(os.Environ(), variable))
		},
		Cleanup:    func(ctx context.Context) error { return s.cleanHost(ctx, log) },
		Alive:      func() { tellSystemd(log, daemon.SdNotifyWatchdog) },
		AliveEvery: watchdog / 3,

		Stop:   signals.Stop,
		Reload: signals.Reload,
		Log:    log,
	})
	switch {
	case errors.Is(err, supervisor.ErrRefused):
		undo()
		return &statusError{code: exitUsage} // the director has printed the reason
	case errors.Is(err, supervisor.ErrLocked):
		return usage(cmp.Or(notRunning(ctx, filepath.Join(s.runDir, api.SocketName)), err))
	}
	return err
}

// makeRunDir creates the run directory if it is missing. If the node then does not start, the returned function undo
// removes the newly created directory.
func (s *settings) makeRunDir() (undo func(), err error) {
	undo = func() {}
	if _, err := os.Stat(s.runDir); errors.Is(err, fs.ErrNotExist) {
		undo = func() { _ = os.RemoveAll(s.runDir) }
	}
	err = os.MkdirAll(s.runDir, 0o755)
	if errors.Is(err, fs.ErrPermission) {
		err = cmp.Or(privileged(), err)
	}
	if err != nil {
		return nil, fmt.Errorf("creating the run directory: %w", err)
	}
	return undo, nil
}

// configArgs returns the flags that make another process use the same configuration.
func (s *settings) configArgs() []string {
	args := []string{"--config", s.config}
	if s.node != "" {
		args = append(args, "--node", s.node)
	}
	return args
}

// examine checks that this host meets the requirements of the configuration, and that no other haldir is running.
// It changes nothing.
func (s *settings) examine(ctx context.Context, cfg *config.Config) error {
	if err := s.checkHost(ctx, cfg); err != nil {
		return err
	}
	return notRunning(ctx, cmp.Or(cfg.API.Socket, filepath.Join(s.runDir, api.SocketName)))
}

// notRunning returns an error if a running haldir answers at the API socket.
func notRunning(ctx context.Context, socket string) error {
	if info, err := os.Lstat(socket); err == nil && info.Mode().Type() != fs.ModeSocket {
		return nil // another file is there, so no haldir listens
	}
	bounded, cancel := context.WithTimeout(ctx, answerBound)
	defer cancel()
	switch _, err := api.NewSoleClient(socket).Status(bounded); {
	case err == nil:
		return fmt.Errorf("haldir is already running: it answers at %s", socket)
	case !errors.Is(err, api.ErrNotRunning):
		return fmt.Errorf("checking whether haldir is already running: %w", err)
	}
	return nil
}

// checkHost checks that this host meets the requirements of the configuration.
func (s *settings) checkHost(ctx context.Context, cfg *config.Config) error {
	if err := privileged(); err != nil {
		return err
	}
	if cfg.UsesHMAC() {
		if _, err := s.readAdvertKeys(); err != nil {
			return err
		}
	}
	if len(cfg.Services) > 0 {
		host := apply.NewKernel(s.runDir, slog.New(slog.DiscardHandler))
		defer host.Close()
		if _, err := host.IPVS().Read(ctx); err != nil {
			return fmt.Errorf("the configuration has %s: %w", count(len(cfg.Services), "service"), err)
		}
	}
	return nil
}

// running is a path to the program of this process. It works even if its file was moved or replaced.
const running = "/proc/self/exe"

// program returns a path to the program that this process runs, even if a different version was installed in its
// place. So a process that is restarted after a crash has the same version as the others.
func program(installed string) string {
	there, _ := os.Stat(installed)
	here, _ := os.Stat(running)
	if os.SameFile(there, here) { // false if one is missing
		return installed
	}
	return running
}

// installed returns the path by which this program was started. The next version will be installed there. Call
// installed at the start, before the file can be moved or replaced. The path in /proc/self/exe is not suitable, because
// it changes when the file is moved. It also has its symbolic links resolved, and an upgrade might change such a link.
func installed() string {
	path, err := exec.LookPath(os.Args[0])
	if err == nil {
		path, err = filepath.Abs(path)
	}
	if err == nil && program(path) == path {
		return path
	}
	path, _ = os.Executable()
	return cmp.Or(path, running)
}
