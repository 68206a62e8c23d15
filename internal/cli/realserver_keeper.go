package cli

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/realserver"
)

// stopMargin is how long a stop may take in addition to draining.
const stopMargin = 30 * time.Second

// newKeeper returns haldir realserver run. The keeper is the process that keeps the setup of a real server in place.
func newKeeper(out output) *cobra.Command {
	c := &realserverCommand{output: out}
	var leave bool
	var drain time.Duration
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Set up this host and keep it that way",
		Long: `Set up this host as a real server, then stay in the foreground to keep it that way. If
something else changes a setting, haldir puts it back within a second.

haldir also follows changes to the config and to the host's own addresses, and SIGHUP makes
it reload immediately. If the new config is invalid, nothing changes.

SIGTERM undoes the setup, so drain the server on the directors first. A crash leaves the
setup in place, and the next run picks up from there.`,
		Example: `  haldir realserver run
  haldir realserver run --drain 5m  # let connections finish before stopping`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if drain < 0 {
				return usagef("--drain %s: must not be negative", drain)
			}
			log := daemon.OpenLog(c.stderr, "realserver")
			err := c.keep(cmd.Context(), log.Logger, leave, drain)
			return flushLog(log, err)
		},
	}
	cmd.Flags().BoolVar(&leave, "leave", false, "leave the setup in place when stopping")
	cmd.Flags().DurationVar(&drain, "drain", 0,
		"when stopping, wait up to this long for connections to the services to finish")
	return withFlags(cmd, c.addConfig, c.addRunDir)
}

// keep runs the keeper until it is interrupted. The parameters leave and drain are the flags --leave and --drain.
func (c *realserverCommand) keep(ctx context.Context, log *slog.Logger, leave bool, drain time.Duration) error {
	options := c.config.LenientOptions()
	if _, err := load.Files(c.config.Path, options); err != nil {
		return usage(err)
	}
	unlock, err := c.lock()
	if err != nil {
		return err
	}
	defer unlock()
	ctx, stop := interruptible(ctx)
	defer stop()
	reload := make(chan os.Signal, 1)
	signal.Notify(reload, syscall.SIGHUP)
	defer signal.Stop(reload)

	runner := c.runner()
	runner.Log = log
	notify := func(state string) { daemon.NotifySystemd(runner.Log, state) }
	const unsetEnvironment = false
	watchdogInterval, err := sd.SdWatchdogEnabled(unsetEnvironment)
	if err != nil {
		runner.Log.Warn("cannot tell whether systemd expects heartbeats", "error", err)
	}
	keeper := &realserver.Keeper{
		Runner: runner,
		Load: func() (realserver.Cluster, error) {
			cfg, err := load.Files(c.config.Path, options)
			options.Begins = false
			if err != nil {
				return realserver.Cluster{}, err
			}
			if cfg.LeftOut != "" {
				runner.Log.Error("only a part of the configuration is used", "reason", cfg.LeftOut)
			}
			return realserverCluster(cfg), nil
		},
		Stamp:     func() (string, error) { return load.Stamp(c.config.Path) },
		Leave:     leave,
		Drain:     drain,
		Ready:     func() { notify(sd.SdNotifyReady) },
		Tell:      func(summary string) { notify("STATUS=" + oneLine(summary)) },
		Reloading: func() { notify(sd.SdNotifyReloading + "\n" + sd.SdNotifyMonotonicUsec()) },
		Alive: func() {
			if watchdogInterval > 0 {
				notify(sd.SdNotifyWatchdog)
			}
		},
		Draining: func() {
			timeout := drain + stopMargin
			notify(fmt.Sprintf("%s\nEXTEND_TIMEOUT_USEC=%d", sd.SdNotifyStopping, timeout.Microseconds()))
		},
	}
	return keeper.Run(ctx, reload)
}

func newKeeperStatus(out output) *cobra.Command {
	c := &realserverCommand{output: out}
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show how this real server is doing",
		Long: `Show the services this host is a real server for, their connection counts, and each
setting's current value in the kernel. You'll also see what haldir realserver run has done.

The exit status is 1 if there's a problem, and 0 otherwise.`,
		Example: `  haldir realserver status
  haldir realserver status --json`,
		RunE: func(cmd *cobra.Command, _ []string) error { return c.status(cmd.Context()) },
	}
	return withFlags(cmd, c.addConfig, c.addRunDir, c.addJSON)
}

func (c *realserverCommand) status(ctx context.Context) error {
	state, err := c.state(ctx)
	if err != nil {
		return err
	}
	runner := c.runner()
	status := render.ServerStatus{Version: 1, At: time.Now(), Services: state.Services()}
	if status.Findings, err = runner.Verify(ctx, state); err != nil {
		return err
	}

	addUnknown := func(err error) { status.Unknown = append(status.Unknown, err.Error()) }
	if all, err := runner.Kernel.Connections(ctx); err != nil {
		addUnknown(err)
	} else {
		status.Connections = new(state.Connections(all))
	}
	if running, err := supervisor.Locked(c.runDir, realserverLock); err != nil {
		addUnknown(err)
	} else {
		status.Running = &running
	}
	if record, err := realserver.LoadRecord(c.runDir); err != nil {
		addUnknown(err)
	} else if record.PID != 0 {
		status.Keeper = &record
	}

	addServerProblems(&status)
	success := len(status.Problems) == 0 && len(status.Unknown) == 0
	return c.print(status, render.Realserver(status, c.paint()), success)
}

// addServerProblems derives s.Problems from the findings and from the record of the keeper.
func addServerProblems(s *render.ServerStatus) {
	wrong := slicesx.Filter(s.Findings, func(f realserver.Finding) bool { return !f.OK })
	if len(wrong) > 0 {
		s.Problems = append(s.Problems, phrase.Count(len(wrong), "item")+" not as desired")
	}
	if s.Running == nil || s.Keeper == nil {
		return
	}
	if !*s.Running {
		problem := fmt.Sprintf("haldir realserver run (pid %d) ended without undoing its changes, "+
			"so changes by other programs are not repaired", s.Keeper.PID)
		s.Problems = append(s.Problems, problem)
		return
	}
	if s.Keeper.Problem != "" {
		age := render.Age(s.Keeper.ProblemSince, s.At)
		problem := fmt.Sprintf("haldir realserver run has had a problem for %s: %s", age, s.Keeper.Problem)
		s.Problems = append(s.Problems, problem)
	}
	s.Problems = append(s.Problems, s.Keeper.Lost...)
	if s.Keeper.Refused != "" {
		refusedAge := render.Age(s.Keeper.RefusedAt, s.At)
		loadedAge := render.Age(s.Keeper.Loaded, s.At)
		problem := fmt.Sprintf("the configuration of %s ago was refused, that of %s ago is still used: %s",
			refusedAge, loadedAge, s.Keeper.Refused)
		s.Problems = append(s.Problems, problem)
	}
}

// oneLine joins the lines of a text.
func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
