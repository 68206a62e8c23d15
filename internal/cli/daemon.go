package cli

import (
	"context"
	"errors"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/daemon"
	"github.com/haldir-lb/haldir/internal/linux/privilege"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// daemonCommand is a command that runs a process of the daemon, or cleans up after it.
type daemonCommand struct {
	output
	configFlags
	daemonFlags
	release string     // only the director reports it
	log     daemon.Log // set by withLog
}

func (c *daemonCommand) daemon() daemon.Daemon {
	return daemon.Daemon{
		Config:   c.config,
		RunDir:   c.runDir,
		StateDir: c.stateDir,
		Release:  c.release,
		Stdout:   c.stdout,
		Stderr:   c.stderr,
		Log:      c.log,
	}
}

// withLog runs the main function of a process with its log.
func (c *daemonCommand) withLog(process string, run func() error) error {
	c.log = daemon.OpenLog(c.stderr, process)
	err := run()
	return flushLog(c.log, err)
}

// flushLog waits for the last lines of a log, and returns err, the result of its command. If the log is blocked, it
// returns only the exit status, because printing the error would block too. If the log goes to systemd's journal, it
// logs err with the level of an error, and also returns only the exit status.
func flushLog(log daemon.Log, err error) error {
	errWithStatus := withExitStatus(err)
	status, failed := errors.AsType[*statusError](errWithStatus)
	hasMessage := failed && status.err != nil
	if hasMessage && log.Journaled {
		for line := range strings.Lines(status.err.Error()) {
			log.Error(strings.TrimSpace(line))
		}
	}
	flushErr := log.Flush()
	blocked := flushErr != nil
	mustNotPrint := blocked || log.Journaled
	if failed && mustNotPrint {
		return &statusError{code: status.code}
	}
	return err
}

func newRun(out output) *cobra.Command {
	c := &daemonCommand{output: out}
	var uptime time.Duration
	var debug bool
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run the daemon in the foreground",
		Long: `Run the daemon in the foreground. It speaks VRRP, manages the VIPs and the IPVS table, runs
the health checks and serves the API. Normally, haldir.service runs this for you.

SIGHUP reloads the config. SIGTERM makes haldir hand over, undo its changes to the host and
exit. If the config is invalid at startup, or the host lacks something that it needs, haldir
exits with status 2 without changing anything.

The log goes to standard error. Outages are logged as errors, failures as warnings, and
planned changes as info.`,
		Example: `  haldir run
  haldir run -c /etc/haldir/haldir.toml --node lvs2`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if debug {
				daemon.EnableDebug()
			}
			return c.withLog("supervisor", func() error { return c.run(cmd.Context(), uptime) })
		},
	}
	cmd.Flags().BoolVar(&debug, "debug", false,
		"also log details, such as every VRRP transition and priority change (or set HALDIR_DEBUG=1)")
	cmd.Flags().DurationVar(&uptime, "uptime", supervisor.Uptime(), "time since this host booted")
	_ = cmd.Flags().MarkHidden("uptime") // the flag exists
	return withFlags(cmd, c.addConfig, c.addRunDir, c.addStateDir)
}

func (c *daemonCommand) run(ctx context.Context, uptime time.Duration) error {
	if !supervisor.Upgraded() {
		c.forgetRefusal(ctx)
	}
	err := c.daemon().Supervise(ctx, uptime)
	if refused, ok := errors.AsType[daemon.RefusedError](err); ok {
		return usage(refused.Err)
	}
	if errors.Is(err, supervisor.ErrRefused) {
		return &statusError{code: exitUsage} // the director has printed the reason
	}
	return err
}

func newCleanup(out output) *cobra.Command {
	c := &daemonCommand{output: out}
	cmd := &cobra.Command{
		Use:   "cleanup",
		Short: "Release the VIPs after the daemon has crashed",
		Long: `Release this node's VIPs after all of haldir's processes have died. The systemd unit does
this for you, and it does nothing while haldir is running.

It resigns as master and stops any units that should only run on the master. Once it hears
the new master, it removes the VIPs and restores the kernel parameters. IPVS entries stay in
place for the next start to adopt.

If only the supervisor has died, it waits for the other processes to hand over.`,
		Example: `  haldir cleanup`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := privilege.Check(); err != nil {
				return usage(err)
			}
			return c.withLog("cleanup", func() error {
				return c.daemon().Cleanup(cmd.Context(), c.socketPath())
			})
		},
	}
	return withFlags(cmd, c.addSocket)
}

// newRole returns the hidden command that runs a process of the daemon.
func (c *daemonCommand) newRole(
	role supervisor.Role, run func(context.Context, *supervisor.Inherited) error,
) *cobra.Command {
	return &cobra.Command{
		Use:    daemon.RoleCommand(role),
		Short:  "The " + string(role) + " process, started by haldir run",
		Hidden: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGTERM)
			defer stop()
			return c.withLog(string(role), func() error {
				inherited, err := supervisor.Inherit(role, c.log.Logger)
				if err != nil {
					return err
				}
				defer inherited.Close()
				return run(ctx, inherited)
			})
		},
	}
}

func newSpeaker(out output) *cobra.Command {
	c := &daemonCommand{output: out}
	var booted bool
	cmd := c.newRole(supervisor.Speaker, func(ctx context.Context, in *supervisor.Inherited) error {
		return c.daemon().RunSpeaker(ctx, in, booted)
	})
	cmd.Flags().BoolVar(&booted, "booted", false, "the host has just booted")
	return cmd
}

func newChecker(out output) *cobra.Command {
	c := &daemonCommand{output: out}
	return c.newRole(supervisor.Checker, func(ctx context.Context, in *supervisor.Inherited) error {
		return c.daemon().RunChecker(ctx, in)
	})
}

func newDirector(out output, release string) *cobra.Command {
	c := &daemonCommand{output: out, release: release}
	var next string
	cmd := c.newRole(supervisor.Director, func(ctx context.Context, in *supervisor.Inherited) error {
		err := c.daemon().RunDirector(ctx, in, next)
		if refused, ok := errors.AsType[daemon.RefusedError](err); ok {
			reason := withInitHint(refused.Err, c.config.Path)
			c.recordRefusal(reason)
			return &statusError{code: supervisor.Refused, err: prefixed(reason)}
		}
		return err
	})
	cmd.Flags().StringVar(&next, "next-program", "", "program to run after an upgrade")
	return withFlags(cmd, c.addConfig, c.addRunDir, c.addStateDir)
}

func newSuccessor(out output) *cobra.Command {
	c := &daemonCommand{output: out}
	cmd := &cobra.Command{
		Use:    daemon.SuccessorCommand + " PROTOCOL",
		Short:  "Check whether this program can take over from the running one",
		Hidden: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			err := c.daemon().CanTakeOver(cmd.Context(), args[0])
			return usage(err)
		},
	}
	return withFlags(cmd, c.addConfig, c.addRunDir)
}
