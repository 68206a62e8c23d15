package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/config/simulate"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/systemd"
	"github.com/haldir-lb/haldir/internal/util/script"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

func newCheck(s *settings) *cobra.Command {
	var probe bool
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Validate the configuration and show its effect",
		Long: `Validate the configuration. All errors are listed in one run, with file, line and
column. The elections of all nodes are simulated: starts, the failure and return of
each node, handovers and failing trackers. If they end with two masters or none, that
is an error. Otherwise the output shows which node is master, and how long each
failover takes.

On a director, a missing interface is a warning, because haldir run waits for it. With
--director it is an error, as is everything else that keeps this host from being a
director. Addresses are also compared with the networks of this host. There are
warnings about virtual addresses and peers outside these networks, about real servers
that DR cannot reach, and about those whose replies would bypass NAT. With --director
the command also listens for three seconds. It proposes a free router_id if an unrelated
virtual router uses the configured one, and names the command that opens the firewall if
test packets show that it drops adverts or messages of the other directors.

On a director, each tracker of a process or a server is tried once, and there is a
warning if it fails. If a usual server listens there, but no tracker checks it, a
tracker is proposed.

With --probe every health check runs once, from this host. The output shows which real
servers would be in the pools now, and why others would not. Trackers that run a program
are tried as well. A tracker that fails is only a warning.

If haldir is running with this configuration, the command also asks it whether a reload
would accept the files now.

--as conf.d/web.toml checks FILE before it is installed, as if it had replaced that part of
the configuration. For Ansible, write validate: haldir check --as conf.d/web.toml %s

Exit status 0: the configuration is valid. 1: with --probe, a real server would not be
in its pool; or the running haldir would refuse the file. 2: the configuration is
invalid.`,
		Example: "  haldir check\n  haldir check ./haldir.toml --json\n  haldir check --probe\n  haldir check --as conf.d/web.toml ./web.toml",
		RunE:    func(cmd *cobra.Command, _ []string) error { return s.check(cmd.Context(), probe) },
	}
	cmd.Flags().BoolVar(&s.director, "director", false, "require that this host can be a director now: its interfaces exist and its name is listed")
	cmd.Flags().StringVar(&s.as, "as", "", "check FILE as this part of the configuration: haldir.toml or conf.d/NAME.toml")
	withFlags(cmd, s.addConfig, s.addRunDir, s.addJSON)
	takeFile := cmd.PreRunE
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		if s.as == "" {
			return takeFile(cmd, args)
		}
		if len(args) == 0 {
			return fmt.Errorf("--as %s needs the file to check (usage: %s)", s.as, usageOf(cmd))
		}
		s.candidate = args[0]
		s.as, err = load.CandidatePath(s.config, s.as)
		return err
	}
	cmd.Flags().BoolVar(&probe, "probe", false, "run every health check once and show which real servers would be in the pools")
	return cmd
}

// checkReport is the output of haldir check in JSON.
type checkReport struct {
	Right    bool               `json:"right"`
	Errors   config.Diagnostics `json:"errors"`
	Warnings config.Diagnostics `json:"warnings"`
	Digest   string             `json:"digest,omitempty"`
	Timers   []simulate.Outcome `json:"timers,omitempty"`
	// Pools lists every real server of every listener. It is set only with --probe.
	Pools []desired.Candidate `json:"pools,omitempty"`
	// Running reports whether the running daemon would accept the files. It is absent if no daemon runs with this
	// configuration.
	Running *reloadVerdict `json:"running,omitempty"`
}

func (s *settings) check(ctx context.Context, probe bool) error {
	options := s.options(s.director)
	options.Interfaces = load.HostInterfaces
	options.Candidate, options.As, options.Ahead = s.candidate, s.as, true
	cfg, err := load.Files(s.config, options)
	if wrong, ok := errors.AsType[config.Diagnostics](err); ok {
		return s.invalidConfig(wrong)
	}
	if err != nil {
		return usage(err)
	}
	elections, wrong, doubts := elect(cfg)
	if len(wrong) > 0 {
		return s.invalidConfig(wrong)
	}
	cfg.Warnings = append(cfg.Warnings, doubts...)
	if s.director {
		lacks, unsure := lacksIPVS(cfg, netif.Module, func(t ipvsctl.Tunnel) (bool, error) { return ipvsnl.SupportsTunnel(ctx, t) })
		if len(lacks) > 0 {
			return s.invalidConfig(lacks)
		}
		unitProblem := func(unit string) string { return systemd.Systemd{Run: script.RunSafe}.Problem(ctx, unit) }
		cfg.Warnings = slices.Concat(cfg.Warnings, unsure, warnSegment(ctx, cfg), unfitUnits(cfg, unitProblem))
	}
	var pools []desired.Candidate
	if probe {
		if pools, err = s.probe(ctx, cfg); err != nil {
			return fmt.Errorf("running the health checks: %w", err)
		}
	}
	cfg.Warnings = append(cfg.Warnings, s.checkTrackers(ctx, cfg, probe)...)
	daemon := s.dryRunReload(ctx, cfg)
	refused := daemon != nil && !daemon.Accepts
	well := !refused && !slices.ContainsFunc(pools, func(c desired.Candidate) bool { return !c.In() })
	if s.json {
		return s.print(checkReport{
			Right: true, Errors: config.Diagnostics{}, Warnings: append(config.Diagnostics{}, cfg.Warnings...), Digest: cfg.Digest(),
			Timers: elections, Pools: pools, Running: daemon,
		}, "", well)
	}
	printCheck(s.stdout, cfg, elections)
	printPools(s.stdout, pools, s.paint())
	if refused {
		fmt.Fprintf(s.stderr, "The running haldir would refuse it:\n%s\n", strings.Join(daemon.Errors, "\n"))
	}
	return outcome(well)
}

// invalidConfig prints the errors of a configuration and ends the command with status 2.
func (s *settings) invalidConfig(list config.Diagnostics) error {
	if !s.json {
		fmt.Fprintf(s.stderr, "%v\n%s\n", list, count(len(list), "error"))
	} else if err := printJSON(s.stdout, checkReport{Errors: list, Warnings: config.Diagnostics{}}); err != nil {
		return err
	}
	return &statusError{code: exitUsage}
}

func printWarnings(w io.Writer, warnings config.Diagnostics) {
	shown := min(len(warnings), config.MostShown)
	for _, warning := range warnings[:shown] {
		fmt.Fprintf(w, "warning: %v\n", warning)
	}
	if more := len(warnings) - shown; more > 0 {
		fmt.Fprintf(w, "… and %s more\n", count(more, "warning"))
	}
}

func printCheck(w io.Writer, cfg *config.Config, elections []simulate.Outcome) {
	printWarnings(w, cfg.Warnings)
	fmt.Fprintf(w, "The configuration is valid: %s, %s.\n", count(len(cfg.VRRP), "virtual router"), count(len(cfg.Services), "service"))
	if !cfg.Directs() {
		fmt.Fprintf(w, "This node, %q, is not a director: priority names only %s. haldir run does not start here with this file.\n", cfg.Node, strings.Join(cfg.Nodes(), ", "))
	}
	for _, p := range elections {
		fmt.Fprintf(w, "\nvirtual router %q, one advert every %v\n", p.VRRP, p.Interval)
		table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, "  node\tpriority\tif it fails\tif it hands over")
		for _, n := range p.Nodes {
			name := cmp.Or(n.Node, "(every node)")
			if !n.Takes {
				fmt.Fprintf(table, "  %s\t%d\tno node takes over\t\n", name, n.Priority)
				continue
			}
			taker := cmp.Or(n.Taker, "the node with the higher address")
			fmt.Fprintf(table, "  %s\t%d\t%s takes over within %v\t%s takes over within %v\n",
				name, n.Priority, taker, milliseconds(n.Crash), taker, milliseconds(n.Planned))
		}
		_ = table.Flush()
		printPriorityRanges(w, p)
		fmt.Fprintf(w, "  %s\n", normalMaster(p))
	}
}

// normalMaster describes which node is master while all nodes are up.
func normalMaster(o simulate.Outcome) string {
	winner := cmp.Or(o.Winner, "the node with the higher address")
	if o.FirstStays {
		return fmt.Sprintf("While all nodes are up, the first master stays master. If they start together, that is %s.", winner)
	}
	return fmt.Sprintf("While all nodes are up, %s is master.", winner)
}

// printPriorityRanges shows how trackers can change the priorities.
func printPriorityRanges(w io.Writer, p simulate.Outcome) {
	if len(p.Nodes[0].PriorityRange.Worst) == 0 {
		return
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "  node\tbase\twith trackers\tif down")
	for _, n := range p.Nodes {
		s := n.PriorityRange
		reach := fmt.Sprint(s.Low)
		if s.Low != s.High {
			reach += fmt.Sprintf("..%d", s.High)
		}
		if s.Out {
			reach += ", or out"
		}
		effects := slicesx.Map(s.Worst, func(t config.TrackerEffect) string { return t.Tracker + ": " + t.Effect })
		fmt.Fprintf(table, "  %s\t%d\t%s\t%s\n", cmp.Or(n.Node, "(every node)"), n.Priority, reach, strings.Join(effects, "; "))
	}
	_ = table.Flush()
}

// milliseconds rounds up, so that the result is never shorter than the timers.
func milliseconds(d time.Duration) time.Duration {
	return (d + time.Millisecond - 1).Truncate(time.Millisecond)
}

// reloadVerdict reports whether the running daemon would accept the checked files.
type reloadVerdict struct {
	Accepts bool     `json:"accepts"`
	Errors  []string `json:"errors,omitempty"`
}

// dryRunReload asks the running director for a dry run, because only it knows what a reload would have to
// keep. The result is nil if no director runs with the checked configuration, or if the director does not answer.
func (s *settings) dryRunReload(ctx context.Context, cfg *config.Config) *reloadVerdict {
	bounded, cancel := context.WithTimeout(ctx, statusBound)
	defer cancel()
	status, err := s.client().Status(bounded)
	if err != nil || !sameFile(status.Config.Path, s.config) {
		return nil
	}
	request := api.ReconfigureRequest{DryRun: true}
	if s.as != "" {
		request.Change = &api.Change{From: status.Node, Files: cfg.Texts}
	}
	result, err := s.client().Reconfigure(ctx, request)
	if err != nil {
		fmt.Fprintf(s.stderr, "haldir: unknown whether the running haldir would accept this: %v\n", err)
		return nil
	}
	return &reloadVerdict{Accepts: len(result.Errors) == 0, Errors: result.Errors}
}

func sameFile(a, b string) bool {
	real := func(path string) string {
		path = load.Main(path)
		if found, err := filepath.EvalSymlinks(path); err == nil {
			path = found
		}
		path, _ = filepath.Abs(path)
		return path
	}
	return real(a) == real(b)
}
