package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/config/source"
	"github.com/haldir-lb/haldir/internal/daemon/preflight"
)

// reloadCommand is haldir reload, rollback or confirm.
type reloadCommand struct {
	output
	daemonFlags
}

func newReload(out output) *cobra.Command {
	c := &reloadCommand{output: out}
	var dryRun, pair bool
	var confirm time.Duration
	var file string
	cmd := &cobra.Command{
		Use:   "reload [FILE]",
		Short: "Validate the configuration and apply what changed",
		Long: `Make the daemon read its configuration again and apply what changed. VRRP adverts
continue during the reload. If the file is invalid, or would at once make a second
master, nothing changes. FILE is optional. It must be the file that the daemon already
uses.

Before the reload, this command tries each new or changed tracker once on this host. The output
lists every tracker that fails, and the warnings of haldir check about the file.

--dry-run shows what would change, and what clients would lose, without changing
anything. With --confirm 2m the previous configuration returns after 2 minutes
unless you run haldir confirm.

--pair applies the files of this node on both nodes, if they have the same pair key
(see haldir pair key). It checks them on both first, and then applies them in the
order that the output shows. Both return to their previous configurations after the
time of --confirm (2m) unless you run haldir confirm on one of them. Only that
replaces the files of the other node. A node that is away applies them when it returns.
If it could not, the change is refused.

Exit status 0: applied and verified in the kernel. 1: applied, but the kernel does
not match yet, or /run is full: then an earlier configuration returns if the director
process crashes. 2: refused, nothing was changed.`,
		Example: "  haldir reload --dry-run\n  haldir reload\n  haldir reload --confirm 2m",
		RunE: func(cmd *cobra.Command, args []string) error {
			inRange := confirm >= api.MinConfirm && confirm <= api.MaxConfirm
			if cmd.Flags().Changed("confirm") && !inRange {
				return usagef("--confirm %v: must be between %v and %v", confirm, api.MinConfirm, api.MaxConfirm)
			}
			file = cmp.Or(file, optionalArgument(args))
			if file != "" {
				if err := c.checkDaemonUses(cmd.Context(), file); err != nil {
					return err
				}
			}
			request := api.ReconfigureRequest{DryRun: dryRun, Confirm: api.MillisecondsOf(confirm), Pair: pair}
			return c.reload(cmd.Context(), request)
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would change, without changing anything")
	cmd.Flags().BoolVar(&pair, "pair", false, "apply the files of this node on both nodes")
	cmd.Flags().DurationVar(&confirm, "confirm", 0, "undo the change after this time unless you run haldir confirm")
	cmd.Flags().StringVarP(&file, "config", "c", "", "the same as FILE")
	cmd.MarkFlagsMutuallyExclusive("dry-run", "confirm")
	return withFlags(cmd, c.addSocket, c.addJSON)
}

// checkDaemonUses returns an error unless the running daemon uses the file.
func (c *reloadCommand) checkDaemonUses(ctx context.Context, file string) error {
	status, err := c.client().Status(ctx)
	if err != nil {
		return requestError(err)
	}
	if !sameFile(status.Config.Path, file) {
		return usagef("a reload reads %s, the file that haldir was started with: copy %s there", status.Config.Path, file)
	}
	return nil
}

func newRollback(out output) *cobra.Command {
	c := &reloadCommand{output: out}
	request := api.ReconfigureRequest{Previous: true}
	cmd := &cobra.Command{
		Use:   "rollback",
		Short: "Restore the previous configuration",
		Long: `Restore the configuration that the last reload replaced. The file on disk is not
changed. The next reload or restart applies it again, so correct it. While a change by
haldir reload --pair waits to be confirmed, this command undoes it on both nodes. Later
it changes only this node.

A second rollback undoes the first one. It is refused if the first one undid a change
that was waiting for haldir confirm. haldir keeps the previous configuration only until
it stops.

Exit status 0: applied and verified in the kernel. 1: applied, but the other node was
not reached, the kernel does not match yet, or /run is full: then an earlier
configuration returns if the director process crashes. 2: refused, nothing was changed.`,
		Example: "  haldir rollback --dry-run\n  haldir rollback",
		RunE:    func(cmd *cobra.Command, _ []string) error { return c.reload(cmd.Context(), request) },
	}
	cmd.Flags().BoolVar(&request.DryRun, "dry-run", false, "show what would change, without changing anything")
	return withFlags(cmd, c.addSocket, c.addJSON)
}

func newConfirm(out output) *cobra.Command {
	c := &reloadCommand{output: out}
	cmd := &cobra.Command{
		Use:   "confirm",
		Short: "Keep the change of haldir reload --pair or --confirm",
		Long: `Keep the configuration that haldir reload --pair or --confirm applied.

Exit status 0: confirmed; a node that is silent follows when it returns. 1: confirmed,
but a running node that has the change was not reached, or cannot store it. It tries
again, but a restart in the meantime returns to the previous configuration. 2: no change
is waiting to be confirmed.`,
		Example: "  haldir reload --confirm 2m\n  haldir confirm",
		RunE: func(cmd *cobra.Command, _ []string) error {
			result, err := c.client().Confirm(cmd.Context())
			if err != nil {
				return requestError(err)
			}
			for _, u := range result.Unstored {
				fmt.Fprintf(c.stderr, "haldir: %s runs the change, but %s\n", u.Node, u.Problem)
			}
			text := "confirmed: the running configuration stays" + render.Others(result.Others)
			if result.Follows != "" {
				text = "confirmed: this node now changes to the configuration of " + result.Follows
			}
			success := len(result.Unstored) == 0 && reachedRunningNodes(result.Others)
			return c.print(result, text+"\n", success)
		},
	}
	return withFlags(cmd, c.addSocket, c.addJSON)
}

// reload sends the request of a reload or a rollback, and prints the result.
func (c *reloadCommand) reload(ctx context.Context, request api.ReconfigureRequest) error {
	var result struct {
		api.ReloadResult
		// Trackers describes new trackers that fail on this host now.
		Trackers []string `json:"trackers,omitempty"`
		// Warnings lists the warnings about the file, as in haldir check.
		Warnings config.Diagnostics `json:"warnings,omitempty"`
	}
	var err error
	if !request.Previous {
		result.Trackers, result.Warnings = c.tryNewTrackers(ctx)
	}
	hasNoOptions := request == api.ReconfigureRequest{}
	if hasNoOptions {
		result.ReloadResult, err = c.client().Reload(ctx) // older daemons know only this request
	} else {
		result.ReloadResult, err = c.client().Reconfigure(ctx, request)
	}
	if err != nil {
		return requestError(err)
	}

	notApplied := !result.Applied && !request.DryRun
	refused := len(result.Errors) > 0 || notApplied
	switch {
	case c.json:
		if err := render.PrintJSON(c.stdout, result); err != nil {
			return err
		}
	case refused:
		last := "haldir: refused; nothing was changed"
		if request.DryRun {
			last = "haldir: this would be refused"
		} else if !request.Previous {
			last += "; the next start will read the files as they are now"
		}
		messages := append(result.Errors, last)
		fmt.Fprintln(c.stderr, strings.Join(messages, "\n"))
	default:
		fmt.Fprint(c.stdout, render.Reload(request, result.ReloadResult))
		render.PrintLines(c.stdout, "", result.Trackers...)
		render.PrintWarnings(c.stdout, result.Warnings)
		render.PrintLines(c.stderr, "haldir: applied, but ", result.Problem)
	}
	if refused {
		return &statusError{code: exitUsage}
	}
	success := result.Problem == "" && reachedRunningNodes(result.Others)
	return failUnless(success)
}

// tryNewTrackers tries the new and changed trackers in the daemon's configuration file before a reload. It also returns
// the warnings about the file. If the file is invalid, it returns nothing, because the daemon reports the errors.
func (c *reloadCommand) tryNewTrackers(ctx context.Context) (trackers []string, warnings config.Diagnostics) {
	status, err := c.client().Status(ctx)
	if err != nil {
		return nil, nil
	}
	file := source.File{Path: status.Config.Path, Node: status.Node}
	const asDirector = false
	cfg, err := load.Files(file.Path, file.Options(asDirector))
	if err != nil {
		return nil, nil
	}
	return preflight.NewTrackers(ctx, cfg, status), cfg.Warnings
}
