package main

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
)

func newReload(s *settings) *cobra.Command {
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

--pair applies the files of this node on both directors, if they have the same key
(see haldir pair key). It checks them on both first, and then applies them in the
order that the output shows. Both return to their previous configurations after the
time of --confirm (2m) unless you run haldir confirm on one of them. Only that
replaces the files of the other node. A node that is away applies them when it returns.

Exit status 0: applied and verified in the kernel. 1: applied, but the kernel does
not match yet, or /run is full: then an earlier configuration returns if the director
process crashes. 2: refused, nothing was changed.`,
		Example: "  haldir reload --dry-run\n  haldir reload\n  haldir reload --confirm 2m",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("confirm") && (confirm < api.MinConfirm || confirm > api.MaxConfirm) {
				return usagef("--confirm %v: must be between %v and %v", confirm, api.MinConfirm, api.MaxConfirm)
			}
			if file = cmp.Or(file, strings.Join(args, "")); file != "" {
				if err := s.runsWith(cmd.Context(), file); err != nil {
					return err
				}
			}
			return s.reload(cmd.Context(), api.ReconfigureRequest{DryRun: dryRun, Confirm: api.Of(confirm), Pair: pair})
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would change, without changing anything")
	cmd.Flags().BoolVar(&pair, "pair", false, "apply the files of this node on both directors")
	cmd.Flags().DurationVar(&confirm, "confirm", 0, "undo the change after this time unless you run haldir confirm")
	cmd.Flags().StringVarP(&file, "config", "c", "", "the same as FILE")
	cmd.MarkFlagsMutuallyExclusive("dry-run", "confirm")
	return withFlags(cmd, s.addSocket, s.addJSON)
}

// runsWith returns an error unless the running daemon uses the file.
func (s *settings) runsWith(ctx context.Context, file string) error {
	status, err := s.client().Status(ctx)
	if err != nil {
		return requestError(err)
	}
	if !sameFile(status.Config.Path, file) {
		return usagef("a reload reads %s, the file that haldir was started with: copy %s there", status.Config.Path, file)
	}
	return nil
}

func newRollback(s *settings) *cobra.Command {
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

Exit status 0: applied and verified in the kernel. 1: applied, but the kernel does
not match yet, or /run is full: then an earlier configuration returns if the director
process crashes. 2: refused, nothing was changed.`,
		Example: "  haldir rollback --dry-run\n  haldir rollback",
		RunE:    func(cmd *cobra.Command, _ []string) error { return s.reload(cmd.Context(), request) },
	}
	cmd.Flags().BoolVar(&request.DryRun, "dry-run", false, "show what would change, without changing anything")
	return withFlags(cmd, s.addSocket, s.addJSON)
}

func newConfirm(s *settings) *cobra.Command {
	return withFlags(&cobra.Command{
		Use:   "confirm",
		Short: "Keep the change that haldir reload --confirm applied",
		Long: `Keep the configuration that haldir reload --confirm applied.

Exit status 0: confirmed. 1: confirmed, but a node cannot store the change. It runs the
change and tries again, but a restart in the meantime returns to the previous
configuration. 2: no change is waiting to be confirmed.`,
		Example: "  haldir reload --confirm 2m\n  haldir confirm",
		RunE: func(cmd *cobra.Command, _ []string) error {
			result, err := s.client().Confirm(cmd.Context())
			if err != nil {
				return requestError(err)
			}
			for _, u := range result.Unstored {
				fmt.Fprintf(s.stderr, "haldir: %s runs the change, but %s\n", u.Node, u.Problem)
			}
			text := "confirmed: the running configuration stays" + describeOthers(result.Others)
			if result.Follows != "" {
				text = "confirmed: this node now changes to the configuration of " + result.Follows
			}
			return s.print(result, text+"\n", len(result.Unstored) == 0)
		},
	}, s.addSocket, s.addJSON)
}

// addSocket adds the flags that locate the daemon.
func (s *settings) addSocket(cmd *cobra.Command) {
	s.addRunDir(cmd)
	cmd.Flags().StringVar(&s.socket, "socket", "", "API socket (default: "+api.SocketName+" in the run directory)")
}

func (s *settings) client() *api.Client { return api.NewClientIn(s.runDir, s.socketPath()) }

func (s *settings) socketPath() string {
	return cmp.Or(s.socket, filepath.Join(s.runDir, api.SocketName))
}

func (s *settings) reload(ctx context.Context, request api.ReconfigureRequest) error {
	var result struct {
		api.ReloadResult
		// Trackers describes new trackers that fail on this host now.
		Trackers []string `json:"trackers,omitempty"`
		// Warnings lists the warnings about the file, as in haldir check.
		Warnings config.Diagnostics `json:"warnings,omitempty"`
	}
	var err error
	if !request.Previous {
		result.Trackers, result.Warnings = s.tryNewTrackers(ctx)
	}
	if request == (api.ReconfigureRequest{}) {
		result.ReloadResult, err = s.client().Reload(ctx) // older daemons know only this request
	} else {
		result.ReloadResult, err = s.client().Reconfigure(ctx, request)
	}
	if err != nil {
		return requestError(err)
	}
	refused := len(result.Errors) > 0 || !result.Applied && !request.DryRun
	switch {
	case s.json:
		if err := printJSON(s.stdout, result); err != nil {
			return err
		}
	case refused:
		last := "haldir: refused; nothing was changed"
		if !request.Previous {
			last += "; the next start will read the files as they are now"
		}
		fmt.Fprintln(s.stderr, strings.Join(append(result.Errors, last), "\n"))
	default:
		fmt.Fprint(s.stdout, describeReload(request, result.ReloadResult))
		printLines(s.stdout, "", result.Trackers...)
		printWarnings(s.stdout, result.Warnings)
		printLines(s.stderr, "haldir: applied, but ", result.Problem)
	}
	if refused {
		return &statusError{code: exitUsage}
	}
	return outcome(result.Problem == "")
}

// listChanges returns a line for each change of a configuration, and for each effect on
// clients.
func listChanges(result api.ReloadResult) string {
	var b strings.Builder
	printLines(&b, "", result.Changes...)
	printLines(&b, "clients: ", result.Losses...)
	return b.String()
}

// describeReload describes what a reload did, or would do.
func describeReload(request api.ReconfigureRequest, result api.ReloadResult) string {
	var b strings.Builder
	for _, n := range result.Nodes { // in the order of the changes
		result.Changes = append(result.Changes, n.Changes...)
		if n.Later != "" {
			fmt.Fprintf(&b, "%s will follow once the change is confirmed and it can be reached: %s\n", n.Node, n.Later)
			continue
		}
		fmt.Fprintf(&b, "on %s:\n%s", n.Node, cmp.Or(listChanges(n.ReloadResult), "no difference\n"))
	}
	if !request.Pair {
		b.WriteString(listChanges(result))
	}
	switch {
	case request.DryRun && len(result.Changes) == 0:
		fmt.Fprintln(&b, "no difference from the running configuration")
	case request.DryRun:
		fmt.Fprintln(&b, "this would change; nothing has been changed")
	case len(result.Changes)+len(result.Others) == 0:
		fmt.Fprintln(&b, "applied; no difference")
	}
	if result.Until != nil {
		fmt.Fprintf(&b, "will be undone at %s unless you run haldir confirm\n", result.Until.Local().Format(time.TimeOnly))
	}
	if request.Previous && !request.DryRun {
		b.WriteString(describeRollback(result))
	}
	return b.String()
}

// describeRollback names the nodes that have returned to their previous configuration.
func describeRollback(result api.ReloadResult) string {
	text, also := "rolled back on this node", "also on"
	switch {
	case len(result.Others) == 0:
		text = "rolled back only on this node"
	case len(result.Changes) == 0:
		text, also = "nothing to undo on this node", "rolled back on"
	}
	text += listOthers(result.Others, also, "follows when its time to confirm is over")
	if result.RolledBack != nil {
		text += "; the file on disk is unchanged: correct it before the next reload or restart applies it"
	}
	return text + "\n"
}
