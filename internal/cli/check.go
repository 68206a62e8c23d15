package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/cli/setup"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/config/simulate"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/preflight"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// checkCommand is haldir check.
type checkCommand struct {
	output
	configFlags
	daemonFlags
	probe     bool
	director  bool   // check the config as a node would
	as        string // with --as: the part of the configuration that the candidate file will become, else empty
	candidate string // with --as: the file to check
}

func newCheck(out output) *cobra.Command {
	c := &checkCommand{output: out}
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check the config for mistakes",
		Long: `Check the config for mistakes, and show which node will be master and how long a failover
will take. Errors are listed together, each with its file, line and column.

You can run it on any host, so a host name or interface that doesn't match is only a
warning. On a node, add --director to make those errors, and to test the kernel, network and
firewall too, which takes about three seconds.

If haldir is running with this config, you'll also learn whether a reload would accept it.
See docs/reference/validation.md for everything that's checked.

Exit status:
  0  the config is valid
  1  the daemon would refuse it, or (with --probe) a real server wouldn't be
     in its pool
  2  the config is invalid`,
		Example: `  haldir check ./haldir.toml  # on any host
  haldir check --director     # on a node, before you start haldir
  haldir check --probe        # try the health checks too
  haldir check --as conf.d/web.toml ./web.toml`,
		RunE: func(cmd *cobra.Command, _ []string) error { return c.run(cmd.Context()) },
	}
	cmd.Flags().BoolVar(&c.director, "director", false, "also check that this host is ready to be a node")
	cmd.Flags().StringVar(&c.as, "as", "",
		"check FILE as if it were installed as `PART` of the config: haldir.toml or conf.d/NAME.toml")
	withFlags(cmd, c.addConfig, c.addRunDir, c.addJSON)
	takeFile := cmd.PreRunE
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		if c.as == "" {
			return takeFile(cmd, args)
		}
		if len(args) == 0 {
			return fmt.Errorf("--as %s needs the file to check (usage: %s)", c.as, usageOf(cmd))
		}
		c.candidate = args[0]
		c.as, err = load.CandidatePath(c.config.Path, c.as)
		return err
	}
	cmd.Flags().BoolVar(&c.probe, "probe", false,
		"run every health check once and show which real servers would be used")
	return cmd
}

func (c *checkCommand) run(ctx context.Context) error {
	options := c.config.Options(c.director)
	options.Interfaces = load.HostInterfaces
	options.Candidate = c.candidate
	options.As = c.as
	options.Ahead = true
	cfg, err := load.Files(c.config.Path, options)
	if diagnostics, ok := errors.AsType[config.Diagnostics](err); ok {
		return c.invalidConfig(diagnostics)
	}
	if err != nil {
		return usage(withInitHint(err, c.config.Path))
	}
	cfg.Warnings = append(c.exampleNotice(), cfg.Warnings...)

	elections, electionErrors, electionWarnings := simulate.Check(cfg, desired.Routers)
	if len(electionErrors) > 0 {
		return c.invalidConfig(electionErrors)
	}
	cfg.Warnings = append(cfg.Warnings, electionWarnings...)
	var passed []string
	if c.director {
		var hostErrors, warnings config.Diagnostics
		hostErrors, warnings, passed = preflight.Director(ctx, cfg)
		if len(hostErrors) > 0 {
			return c.invalidConfig(hostErrors)
		}
		keyWarnings := preflight.LacksKey(cfg, c.config.Folder())
		cfg.Warnings = slices.Concat(cfg.Warnings, keyWarnings, warnings)
	}

	var pools []desired.Candidate
	if c.probe {
		if pools, err = c.probePools(ctx, cfg); err != nil {
			return fmt.Errorf("running the health checks: %w", err)
		}
	}
	trackerWarnings, err := preflight.Trackers(ctx, cfg, c.probe)
	if err != nil {
		c.progressf("haldir: %v", err)
	}
	cfg.Warnings = append(cfg.Warnings, trackerWarnings...)

	running := c.dryRunReload(ctx, cfg)
	refused := running != nil && !running.Accepts
	someNotInPool := slices.ContainsFunc(pools, func(real desired.Candidate) bool { return !real.In() })
	success := !refused && !someNotInPool
	if c.json {
		report := render.CheckReport{
			Right:    true,
			Errors:   config.Diagnostics{},
			Warnings: append(config.Diagnostics{}, cfg.Warnings...), // never null in JSON
			Digest:   cfg.Digest(),
			Timers:   elections,
			Pools:    pools,
			Running:  running,
		}
		return c.print(report, "", success)
	}
	render.PrintWarnings(c.stdout, cfg.Warnings)
	mayLinger := sync.OnceValue(func() bool { return !c.director || preflight.MayLinger(relay.Try()) })
	fmt.Fprint(c.stdout, render.Check(cfg, elections, servedHere(cfg), mayLinger))
	fmt.Fprint(c.stdout, render.HostChecks(passed))
	if c.director {
		fmt.Fprint(c.stdout, render.MissingKey(preflight.MissingKey(cfg, c.config.Folder())))
	}
	render.PrintPools(c.stdout, pools, c.paint())
	if refused {
		fmt.Fprintf(c.stderr, "The running haldir would refuse to reload this config:\n%s\n",
			strings.Join(running.Errors, "\n"))
	}
	return failUnless(success)
}

// exampleNotice points to haldir init if the config is still the packaged example.
func (c *checkCommand) exampleNotice() config.Diagnostics {
	if c.as != "" || !setup.IsExample(c.config.Path) {
		return nil
	}
	return config.Diagnostics{{File: load.Main(c.config.Path), Message: "this is still " + exampleHint}}
}

// invalidConfig prints the errors of a configuration and ends the command with status 2.
func (c *checkCommand) invalidConfig(list config.Diagnostics) error {
	list = append(list, c.exampleNotice()...)
	if c.json {
		answer := render.CheckReport{Errors: list, Warnings: config.Diagnostics{}}
		if err := render.PrintJSON(c.stdout, answer); err != nil {
			return err
		}
	} else {
		fmt.Fprintf(c.stderr, "%v\n%s\n", list, phrase.Count(len(list), "error"))
	}
	return &statusError{code: exitUsage}
}

// dryRunReload asks the running director for a dry run, because only it knows what a reload would have to
// keep. The result is nil if no director runs with the checked configuration, or if the director does not answer.
func (c *checkCommand) dryRunReload(ctx context.Context, cfg *config.Config) *render.ReloadVerdict {
	bounded, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	status, err := c.client().Status(bounded)
	if err != nil || !sameFile(status.Config.Path, c.config.Path) {
		return nil
	}
	// Sending the files also keeps the director from trying their health checks, which takes --probe.
	request := api.ReconfigureRequest{DryRun: true, Change: &api.Change{From: status.Node, Files: cfg.Texts}}
	result, err := c.client().Reconfigure(ctx, request)
	if err != nil {
		fmt.Fprintf(c.stderr, "haldir: can't tell whether the running haldir would accept this config: %v\n", err)
		return nil
	}
	return &render.ReloadVerdict{Accepts: len(result.Errors) == 0, Errors: result.Errors}
}

// probePools runs every health check once, and shows the progress.
func (c *checkCommand) probePools(ctx context.Context, cfg *config.Config) ([]desired.Candidate, error) {
	ctx, stop := interruptible(ctx)
	defer stop()
	progress := &checkProgress{to: c.stderr, printed: time.Now()}
	defer showProgress(c.stderr, "")
	onlyErrors := &slog.HandlerOptions{Level: slog.LevelError}
	log := slog.New(slog.NewTextHandler(c.stderr, onlyErrors))
	return preflight.Pools(ctx, cfg, log, func(p preflight.Progress) {
		progress.show(p, time.Now())
	})
}

// progressInterval is the time between two progress lines if the output is not a terminal.
const progressInterval = 2 * time.Second

// checkProgress shows how many checks are done.
type checkProgress struct {
	to      io.Writer
	printed time.Time // when the last line was printed
}

func (c *checkProgress) show(p preflight.Progress, now time.Time) {
	text := fmt.Sprintf("%d of %s done, %d failed", p.Done, phrase.Count(p.All, "check"), p.Failed)
	showProgress(c.to, text)
	lineDue := now.Sub(c.printed) >= progressInterval
	if !isTerminal(c.to) && lineDue {
		c.printed = now
		fmt.Fprintln(c.to, text)
	}
}
