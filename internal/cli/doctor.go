package cli

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/privilege"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// doctorCommand is haldir doctor.
type doctorCommand struct {
	output
	hostFlags
	noProbe bool
}

func newDoctor(out output) *cobra.Command {
	c := &doctorCommand{output: out}
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Find mistakes in this host's network setup",
		Long: `Find mistakes in the network setup of a node or real server, and show how to fix them. It
needs root, but doesn't change any settings or need a running daemon.

The doctor looks at the kernel, the config and the daemon's status, and tells you if there's
something it couldn't read. It tests the firewall with packets that never leave this host.

It also spends a moment probing for other hosts that use your VIPs, listening for VRRP
adverts and measuring scheduling delays. The probes don't affect which MAC address other
hosts use for a VIP. See docs/reference/findings.md for everything it checks.

Exit status:
  0  no faults found
  1  at least one fault, or the daemon says clients aren't being served
  2  bad arguments, an invalid config, or not run as root`,
		Example: `  haldir doctor
  haldir doctor --no-probe --json`,
		RunE: func(cmd *cobra.Command, _ []string) error { return c.run(cmd) },
	}
	cmd.Flags().BoolVar(&c.noProbe, "no-probe", false, "don't probe other hosts or measure anything")
	return withFlags(cmd, c.addConfig, c.addSocket, c.addJSON)
}

func (c *doctorCommand) run(cmd *cobra.Command) error {
	ctx, stop := interruptible(cmd.Context()) // to remove the rules and interfaces for test packets
	defer stop()
	in, unknown, err := c.readHost(ctx, cmd.Flags().Changed("config"))
	// Without root, what cannot be read would look like a fault.
	unprivileged := privilege.Check() != nil
	otherError := err != nil && !errors.Is(err, fs.ErrPermission)
	if unprivileged && !otherError {
		return usagef("the doctor needs root%s", phrase.Remedy("sudo haldir doctor"))
	}
	if err != nil {
		return usage(err)
	}
	unknown = append(unknown, in.Host.Unknown...)
	if in.Status != nil && len(in.Status.Anycast) > 0 {
		unknown = append(unknown, facts.Unknown{
			What:   "whether the routers have the anycast routes",
			Reason: `see birdc show protocols, or vtysh -c "show bgp summary"`,
		})
	}

	in.Warnings = c.directorWarnings(in.Config)
	look := doctor.Look(in)
	if c.noProbe {
		in.Segment = facts.LookAtFirewall(ctx, look.Packets)
	} else {
		in.Segment = facts.LookAround(ctx, look)
	}
	unknown = append(unknown, in.Segment.Unknown...)
	if ctx.Err() != nil {
		return &statusError{code: exitProblem}
	}

	// Appending to empty lists keeps them from being null in JSON.
	e := render.Examination{
		Roles:    append([]string{}, doctor.Roles(in)...),
		Findings: append([]doctor.Finding{}, doctor.Examine(in)...),
		Unknown:  unknown,
		Daemon:   doctor.DaemonOf(in.Status),
	}
	if in.Config != nil {
		e.Node = in.Config.Node
	}
	faulty := slices.ContainsFunc(e.Findings, func(f doctor.Finding) bool {
		return f.Severity == doctor.Fault
	})
	outage := e.Daemon != nil && e.Daemon.Outage
	success := !faulty && !outage
	return c.print(e, render.Doctor(e, c.paint()), success)
}

// directorWarnings returns the warnings that the director process would give if it started on this host. If it couldn't
// start, the result is the warnings that apply to any host. cfg may be nil.
func (c *doctorCommand) directorWarnings(cfg *config.Config) config.Diagnostics {
	if cfg == nil {
		return nil
	}
	options := c.config.DirectorOptions(nil)
	options.Ahead = true
	asDirector, err := load.Texts(cfg.Texts, options)
	if err != nil {
		return cfg.Warnings
	}
	return asDirector.Warnings
}
