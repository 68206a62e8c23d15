package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/linux/memlock"
	"github.com/haldir-lb/haldir/internal/linux/privilege"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/alarm"
	"github.com/haldir-lb/haldir/internal/util/memory"
)

// justBooted is how long after a boot haldir assumes that the host's links might have only just come up. The kernel
// does not report when a link came up.
const justBooted = time.Minute

// Supervise runs the supervisor until the node stops. The parameter uptime is the time since the host booted. If the
// node does not start, the error is a RefusedError, or supervisor.ErrRefused after the director has printed the
// reason.
func (d Daemon) Supervise(ctx context.Context, uptime time.Duration) error {
	processors := runtime.GOMAXPROCS(0)
	runtime.GOMAXPROCS(1) // the supervisor computes nothing, and a second thread would wake up for each of its checks
	booted := uptime < justBooted && !supervisor.Upgraded()
	log := d.Log.Logger
	next := installedPath()
	undo, err := d.makeRunDir()
	if err != nil {
		return RefusedError{err}
	}
	if err := d.recoverDrill(); err != nil {
		log.Warn("undoing the fault of an interrupted drill failed", "error", err)
	}
	signals := supervisor.Listen()
	defer signals.Close()

	go memory.Trim(ctx, alarm.Kernel())

	watchdog, err := sd.SdWatchdogEnabled(false /* unsetEnvironment */) // zero without systemd's watchdog
	if err != nil {
		log.Warn("reading the timeout of systemd's watchdog", "error", err)
	}
	setWatchdog := func(timeout time.Duration) {
		if watchdog > 0 {
			NotifySystemd(log, fmt.Sprintf("WATCHDOG_USEC=%d", timeout.Microseconds()))
		}
	}
	// Reading the whole program any earlier would compete with the start for the disk.
	ready := sync.OnceFunc(func() { go d.lockProgram() })
	if supervisor.Upgraded() {
		setWatchdog(watchdog) // the previous program turned it off
		ready()
	}

	err = supervisor.Run(supervisor.Config{
		RunDir:  d.RunDir,
		Command: d.childCommands(next, booted, processors),
		Become: func(variable string) error {
			_ = d.Log.Flush() // a blocked log is no reason to undo the upgrade
			setWatchdog(0)    // the new program may be an earlier version, which sends no heartbeats to systemd
			defer setWatchdog(watchdog)
			return signals.Exec(next, os.Args, append(os.Environ(), variable))
		},
		Cleanup:    func(ctx context.Context) error { return d.cleanHost(ctx, log) },
		Ready:      ready,
		Alive:      func() { NotifySystemd(log, sd.SdNotifyWatchdog) },
		AliveEvery: watchdog / 3,

		Stop:   signals.Stop,
		Reload: signals.Reload,
		Log:    log,
	})
	switch {
	case errors.Is(err, supervisor.ErrRefused):
		undo()
	case errors.Is(err, supervisor.ErrLocked):
		// If the other haldir answers, that makes a clearer message than the lock.
		if runningErr := checkNotRunning(ctx, d.defaultSocket()); runningErr != nil {
			return RefusedError{runningErr}
		}
		return RefusedError{err}
	}
	return err
}

// lockProgram keeps the program in memory, so that no process of the node waits for the disk to deliver its code.
func (d Daemon) lockProgram() {
	if err := memlock.Lock(RunningProgram); err != nil {
		d.Log.Logger.Info("the program is not locked in memory", "reason", err)
	}
}

// childCommands returns the function that makes the command of each child. The parameter next is the program to run
// after an upgrade, and booted is set if the host has just booted.
func (d Daemon) childCommands(next string, booted bool, processors int) func(supervisor.Role, bool) *exec.Cmd {
	return func(role supervisor.Role, upgraded bool) *exec.Cmd {
		args := []string{RoleCommand(role)}
		if role == supervisor.Director {
			args = append(args, "--run-dir", d.RunDir, "--state-dir", d.StateDir, "--next-program", next)
			args = append(args, d.configArgs()...)
		}
		if role == supervisor.Speaker && booted {
			args = append(args, "--booted")
			booted = false // only the first speaker
		}
		path := next
		if !upgraded {
			path = ownProgramPath(next)
		}
		cmd := exec.Command(path, args...)
		cmd.Args[0] = os.Args[0]
		cmd.Env = append(os.Environ(), memory.SmallPages())
		cmd.Env = append(cmd.Env, processorEnvironment(processors)...)
		cmd.Stdout = d.Stdout
		cmd.Stderr = d.Stderr
		return cmd
	}
}

// makeRunDir creates the run directory if it is missing. If the node then does not start, the returned function undo
// removes the newly created directory.
func (d Daemon) makeRunDir() (undo func(), err error) {
	undo = func() {}
	if _, err := os.Stat(d.RunDir); errors.Is(err, fs.ErrNotExist) {
		undo = func() { _ = os.RemoveAll(d.RunDir) }
	}
	err = os.MkdirAll(d.RunDir, 0o755)
	if errors.Is(err, fs.ErrPermission) {
		err = cmp.Or(privilege.Check(), err) // a missing privilege is the clearer message
	}
	if err != nil {
		return nil, fmt.Errorf("creating the run directory: %w", err)
	}
	return undo, nil
}

// configArgs returns the flags that make another process use the same configuration.
func (d Daemon) configArgs() []string {
	args := []string{"--config", d.Config.Path}
	if d.Config.Node != "" {
		args = append(args, "--node", d.Config.Node)
	}
	return args
}

// recoverDrill starts a process that ends the fault of a killed drill. The current process cannot end the fault itself,
// because that might require the director, which has not started yet.
func (d Daemon) recoverDrill() error {
	drill, err := history.Underway(d.RunDir)
	if err != nil {
		return err
	}
	if drill == nil || !drill.Abandoned {
		return nil
	}
	args := []string{"drill", RestoreCommand, "--run-dir", d.RunDir, "--state-dir", d.StateDir}
	p, err := supervisor.Detach(RunningProgram, args)
	if err != nil {
		return err
	}
	return errors.Join(p.Hold.Close(), p.Output.Close())
}

// RunningProgram is a path to the program of this process. It works even if its file was moved or replaced.
const RunningProgram = "/proc/self/exe"

// ownProgramPath returns a path to the program that this process runs, even if a different version was installed in its
// place. So a process that is restarted after a crash has the same version as the others.
func ownProgramPath(installed string) string {
	onDisk, _ := os.Stat(installed)
	running, _ := os.Stat(RunningProgram)
	if os.SameFile(onDisk, running) { // false if one is missing
		return installed
	}
	return RunningProgram
}

// installedPath returns the path by which this program was started. The next version will be installed there. Call
// it at the start, before the file can be moved or replaced. The path in /proc/self/exe is not suitable, because
// it changes when the file is moved. It also has its symbolic links resolved, and an upgrade might change such a link.
func installedPath() string {
	path, err := exec.LookPath(os.Args[0])
	if err == nil {
		path, err = filepath.Abs(path)
	}
	isThisProgram := err == nil && ownProgramPath(path) == path
	if isThisProgram {
		return path
	}
	path, _ = os.Executable()
	return cmp.Or(path, RunningProgram)
}
