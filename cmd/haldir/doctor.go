package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
)

func newDoctor(s *settings) *cobra.Command {
	skip := false
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Find the classic LVS mistakes on this host, with remedies",
		Long: `Find the classic mistakes on LVS hosts: directors, real servers, or both. The command
reads the kernel, the configuration and the status of the daemon, if it runs. It tests
the firewall with packets that do not leave this host. It changes no settings, and
lists what it could not read.

For a second, or two of the longest advertisement intervals, it also looks for other
stations with the virtual addresses, listens for VRRP adverts, and measures how punctual
this machine is. Its probes do not change the MAC address that other machines use for
an address. Use --no-probe to skip these observations.

Exit status 0: no faults. 1: at least one. 2: wrong usage or configuration.`,
		Example: "  haldir doctor\n  haldir doctor --json",
		RunE:    func(cmd *cobra.Command, _ []string) error { return s.doctor(cmd, !skip) },
	}
	cmd.Flags().BoolVar(&skip, "no-probe", false, "do not probe other stations or measure anything")
	return withFlags(cmd, s.addConfig, s.addSocket, s.addJSON)
}

// examination is the output of haldir doctor.
type examination struct {
	Node     string           `json:"node"`
	Roles    []string         `json:"roles"`
	Findings []doctor.Finding `json:"findings"`
	Unknown  []facts.Unknown  `json:"unknown"`
}

func (s *settings) doctor(cmd *cobra.Command, probe bool) error {
	ctx, stop := interruptible(cmd.Context()) // to remove the rules and interfaces for test packets
	defer stop()
	in, unknown, err := s.readHost(ctx, cmd.Flags().Changed("config"))
	if err != nil {
		return usage(err)
	}
	unknown = append(unknown, in.Host.Unknown...)
	if look := doctor.Look(in); probe {
		in.Segment = facts.LookAround(ctx, look)
	} else {
		in.Segment = facts.LookAtFirewall(ctx, look.Packets)
	}
	unknown = append(unknown, in.Segment.Unknown...)
	if ctx.Err() != nil {
		return &statusError{code: exitProblem}
	}
	e := examination{
		Roles: append([]string{}, doctor.Roles(in)...), Findings: append([]doctor.Finding{}, doctor.Examine(in)...), Unknown: unknown,
	}
	if in.Config != nil {
		e.Node = in.Config.Node
	}
	faulty := slices.ContainsFunc(e.Findings, func(f doctor.Finding) bool { return f.Severity == doctor.Fault })
	return s.print(e, renderExamination(e, s.paint()), !faulty)
}

// readHost reads everything that the doctor examines. This includes the routes to the real servers and to the addresses
// in waysTo.
func (s *settings) readHost(ctx context.Context, required bool, waysTo ...netip.Addr) (doctor.Input, []facts.Unknown, error) {
	cfg, err := s.load()
	in, unknown := doctor.Input{Config: cfg}, []facts.Unknown{}
	if errors.Is(err, fs.ErrNotExist) && !required {
		in.Config = nil
		unknown = append(unknown, facts.Unknown{What: "the cluster", Reason: s.config + " does not exist"})
	} else if err != nil {
		return in, nil, err
	}
	in.Host = facts.Read(ctx, facts.Wants{WaysTo: append(waysTo, realServers(in.Config)...)})
	in.Host.ReadModules(doctor.Modules(in)...)
	status, err := s.client().Status(ctx)
	switch {
	case err == nil:
		in.Status = &status
	case !errors.Is(err, api.ErrNotRunning) || in.Config != nil && in.Config.Directs():
		unknown = append(unknown, facts.Unknown{What: "the daemon's state", Reason: err.Error()})
	}
	return in, unknown, nil
}

// realServers lists the addresses of all real servers, except for the director itself.
func realServers(cfg *config.Config) (list []netip.Addr) {
	if cfg == nil {
		return nil
	}
	for _, service := range cfg.Services {
		for _, real := range service.Real {
			if !real.Local() {
				list = append(list, real.Address)
			}
		}
		if sorry := service.Pool.Sorry; sorry != nil && !sorry.Local() {
			list = append(list, sorry.Address)
		}
	}
	return list
}

// renderExamination formats the findings.
func renderExamination(e examination, p paint) string {
	var b strings.Builder
	role := cmp.Or(strings.Join(e.Roles, ", "), "neither a director nor a real server in the configuration")
	if e.Node != "" {
		fmt.Fprintf(&b, "%s  %s\n", p.head(e.Node), p.faint(role))
	}
	faults := 0
	for _, f := range e.Findings {
		mark := p.faint("note   ")
		switch f.Severity {
		case doctor.Fault:
			mark = p.bad("FAULT  ")
			faults++
		case doctor.Warning:
			mark = p.middle("warning")
		}
		fmt.Fprintf(&b, "\n%s  %s: %s\n", mark, p.head(f.ID), f.Title)
		for _, line := range [][2]string{{"evidence", f.Evidence}, {"consequence", f.Consequence}, {"remedy", f.Remedy}} {
			fmt.Fprintf(&b, "         %-12s %s\n", p.faint(line[0]), line[1])
		}
	}
	if len(e.Findings) > 0 {
		b.WriteByte('\n')
	}
	for _, u := range e.Unknown {
		fmt.Fprintf(&b, "%s  %s: %s\n", p.middle("unknown"), u.What, u.Reason)
	}
	switch {
	case faults > 0:
		fmt.Fprintf(&b, "%s\n", p.bad(count(faults, "fault")))
	case len(e.Findings) > 0:
		fmt.Fprintf(&b, "%s, but %d to consider\n", p.good("no faults"), len(e.Findings))
	default:
		fmt.Fprintf(&b, "%s\n", p.good("no faults"))
	}
	return b.String()
}
