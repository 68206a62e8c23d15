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
		Short: "Set up this host as a real server, and keep it that way",
		Long: `Apply the configuration and keep running in the foreground. Changes by other programs
are repaired within a second. Changes of the configuration files and of the host's
own addresses are applied too. SIGHUP reads the configuration at once. An invalid
configuration is refused and changes nothing.

SIGTERM undoes everything. With --drain it first waits until the connections to the
services have ended; drain the real server on the directors before that. A crash
leaves the host unchanged, and the next run continues from there.`,
		Example: "  haldir realserver run\n  haldir realserver run --drain 5m",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if drain < 0 {
				return usagef("--drain %s: must not be negative", drain)
			}
			log := daemon.OpenLog(c.stderr, "realserver")
			err := c.keep(cmd.Context(), log.Logger, leave, drain)
			return flushLog(log, err)
		},
	}
	cmd.Flags().BoolVar(&leave, "leave", false, "do not undo anything at the end")
	cmd.Flags().DurationVar(&drain, "drain", 0,
		"at the end, wait at most this long until the connections to the services have ended")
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
		Short: "Show the state of this real server",
		Long: `Show which services this host serves, how many connections they have, what haldir
realserver run has done, and the current value of every setting in the
kernel.

Exit status 0: there is no problem. 1: there is one.`,
		Example: "  haldir realserver status\n  haldir realserver status --json",
		RunE:    func(cmd *cobra.Command, _ []string) error { return c.status(cmd.Context()) },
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
