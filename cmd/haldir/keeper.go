package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/realserver"
)

// stopMargin is how long a stop may take in addition to draining.
const stopMargin = 30 * time.Second

func newKeeper(s *settings) *cobra.Command {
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
			return s.keep(cmd.Context(), leave, drain)
		},
	}
	cmd.Flags().BoolVar(&leave, "leave", false, "do not undo anything at the end")
	cmd.Flags().DurationVar(&drain, "drain", 0, "at the end, wait at most this long until the connections to the services have ended")
	return withFlags(cmd, s.addConfig, s.addRunDir)
}

func (s *settings) keep(ctx context.Context, leave bool, drain time.Duration) error {
	options := s.lenientOptions()
	if _, err := load.Files(s.config, options); err != nil {
		return usage(err)
	}
	unlock, err := s.ownRealserver()
	if err != nil {
		return err
	}
	defer unlock()
	ctx, stop := interruptible(ctx)
	defer stop()
	reload := make(chan os.Signal, 1)
	signal.Notify(reload, syscall.SIGHUP)
	defer signal.Stop(reload)

	runner := s.realserverRunner()
	notify := func(state string) { tellSystemd(runner.Log, state) }
	watched, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		runner.Log.Warn("cannot tell whether systemd expects heartbeats", "error", err)
	}
	keeper := &realserver.Keeper{
		Runner: runner,
		Load: func() (realserver.Cluster, error) {
			c, err := load.Files(s.config, options)
			options.Begins = false
			if err != nil {
				return realserver.Cluster{}, err
			}
			if c.LeftOut != "" {
				runner.Log.Error("only a part of the configuration is used", "reason", c.LeftOut)
			}
			return realserverCluster(c), nil
		},
		Stamp:     func() (string, error) { return load.Stamp(s.config) },
		Leave:     leave,
		Drain:     drain,
		Ready:     func() { notify(daemon.SdNotifyReady) },
		Tell:      func(summary string) { notify("STATUS=" + oneLine(summary)) },
		Reloading: func() { notify(daemon.SdNotifyReloading + "\n" + daemon.SdNotifyMonotonicUsec()) },
		Alive: func() {
			if watched > 0 {
				notify(daemon.SdNotifyWatchdog)
			}
		},
		Draining: func() {
			notify(fmt.Sprintf("%s\nEXTEND_TIMEOUT_USEC=%d", daemon.SdNotifyStopping, (drain + stopMargin).Microseconds()))
		},
	}
	return keeper.Run(ctx, reload)
}

func newKeeperStatus(s *settings) *cobra.Command {
	return withFlags(&cobra.Command{
		Use:   "status",
		Short: "Show the state of this real server, and what its keeper has done",
		Long: `Show which services this host serves, how many connections they have, what haldir
realserver run (the keeper) has done, and the current value of every setting in the
kernel.

Exit status 0: there is no problem. 1: there is one.`,
		Example: "  haldir realserver status\n  haldir realserver status --json",
		RunE:    func(cmd *cobra.Command, _ []string) error { return s.realserverStatus(cmd.Context()) },
	}, s.addConfig, s.addRunDir, s.addJSON)
}

// serverStatus is the output of haldir realserver status.
type serverStatus struct {
	Version int `json:"version"`
	// At is when the host was read.
	At       time.Time `json:"at"`
	Services []string  `json:"services"`
	// Connections counts the connections to TCP services. It is null if they could not be counted.
	Connections *int `json:"connections"`
	// Running reports whether a keeper runs; it is null if that is unknown. Keeper holds the keeper's last record; it
	// is null if there never was a keeper.
	Running  *bool                `json:"running"`
	Keeper   *realserver.Record   `json:"keeper"`
	Findings []realserver.Finding `json:"findings"`
	Problems []string             `json:"problems,omitempty"`
	Unknown  []string             `json:"unknown,omitempty"`
}

func (s *settings) realserverStatus(ctx context.Context) error {
	state, err := s.realserverState(ctx)
	if err != nil {
		return err
	}
	runner := s.realserverRunner()
	status := serverStatus{Version: 1, At: time.Now(), Services: state.Services()}
	if status.Findings, err = runner.Verify(ctx, state); err != nil {
		return err
	}
	known := func(err error) bool {
		if err != nil {
			status.Unknown = append(status.Unknown, err.Error())
		}
		return err == nil
	}
	if all, err := runner.Kernel.Connections(ctx); known(err) {
		status.Connections = new(state.Connections(all))
	}
	if running, err := supervisor.Locked(s.runDir, realserverLock); known(err) {
		status.Running = &running
	}
	if record, err := realserver.LoadRecord(s.runDir); known(err) && record.PID != 0 {
		status.Keeper = &record
	}
	status.judge()
	return s.print(status, renderServer(status, s.paint()), len(status.Problems)+len(status.Unknown) == 0)
}

// judge fills in the problems.
func (s *serverStatus) judge() {
	if wrong := slicesx.Filter(s.Findings, func(f realserver.Finding) bool { return !f.OK }); len(wrong) > 0 {
		s.Problems = append(s.Problems, count(len(wrong), "item")+" not as desired")
	}
	if s.Running == nil || s.Keeper == nil {
		return
	}
	if !*s.Running {
		s.Problems = append(s.Problems, fmt.Sprintf("the keeper (pid %d) ended without undoing its changes, so changes by other programs are not repaired", s.Keeper.PID))
		return
	}
	if s.Keeper.Problem != "" {
		s.Problems = append(s.Problems, fmt.Sprintf("the keeper has had a problem for %s: %s", age(s.Keeper.ProblemSince, s.At), s.Keeper.Problem))
	}
	s.Problems = append(s.Problems, s.Keeper.Lost...)
	if s.Keeper.Refused != "" {
		s.Problems = append(s.Problems, fmt.Sprintf("the configuration of %s ago was refused, that of %s ago is still used: %s",
			age(s.Keeper.RefusedAt, s.At), age(s.Keeper.Loaded, s.At), s.Keeper.Refused))
	}
}

// renderServer formats the status.
func renderServer(s serverStatus, p paint) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s  %s\n", p.head("real server of "+strings.Join(s.Services, ", ")), p.faint("read "+s.At.Format(time.RFC3339)))
	if s.Connections != nil {
		fmt.Fprintf(&b, "connections  %d\n", *s.Connections)
	}
	fmt.Fprintf(&b, "keeper       %s\n\n", keeperLine(s, p))
	b.WriteString(renderFindings(s.Findings, p))
	if len(s.Problems)+len(s.Unknown) > 0 {
		b.WriteByte('\n')
	}
	printLines(&b, p.middle("unknown")+" ", s.Unknown...)
	printLines(&b, p.bad("problem")+" ", s.Problems...)
	return b.String()
}

func keeperLine(s serverStatus, p paint) string {
	switch {
	case s.Running == nil:
		return p.middle("unknown whether it runs")
	case !*s.Running:
		return "not running: changes by other programs are not repaired"
	case s.Keeper == nil:
		return p.middle("starting")
	}
	k := s.Keeper
	line := fmt.Sprintf("%s for %s, last applied %s ago, repaired %s", p.good(fmt.Sprintf("pid %d", k.PID)),
		age(k.Since, s.At), age(k.Applied, s.At), times(k.Repairs))
	if k.Repairs > 0 {
		line += fmt.Sprintf(", last %s ago: %s", age(k.RepairedAt, s.At), k.Repaired)
	}
	return line
}

// renderFindings formats each finding as one line.
func renderFindings(findings []realserver.Finding, p paint) string {
	var b strings.Builder
	for _, f := range findings {
		mark, wrong := p.good("ok   "), ""
		if !f.OK {
			mark, wrong = p.bad("WRONG"), fmt.Sprintf(", want %s: %s", f.Want, f.Remedy)
		}
		by := p.faint(ifSet("(%s)", strings.Join(f.Services, ", ")))
		fmt.Fprintf(&b, "%s  %s = %s%s%s\n", mark, f.Item, f.Got, wrong, ifSet("  %s", by))
	}
	return b.String()
}

// oneLine joins the lines of a text.
func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
