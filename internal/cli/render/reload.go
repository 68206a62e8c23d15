package render

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

// Reload describes what a reload did, or would do.
func Reload(request api.ReconfigureRequest, result api.ReloadResult) string {
	var b strings.Builder
	for _, n := range result.Nodes { // in the order of the changes
		result.Changes = append(result.Changes, n.Changes...)
		away := n.Later != ""
		if away && len(result.Changes) == 0 { // the nodes that are away come last
			fmt.Fprintf(&b, "%s was not asked: %s\n", n.Node, n.Later)
			continue
		}
		if away {
			fmt.Fprintf(&b, "%s will apply the change, if its version accepts the config, ", n.Node)
			fmt.Fprintf(&b, "once you have confirmed it and the node is reachable: %s\n", n.Later)
			fmt.Fprintf(&b, "if %s returns before that, it may take over with its old configuration\n", n.Node)
			continue
		}
		changes := cmp.Or(listChanges(n.ReloadResult), "no difference\n")
		fmt.Fprintf(&b, "on %s:\n%s", n.Node, changes)
	}
	if !request.Pair {
		b.WriteString(listChanges(result))
	}

	unchanged := len(result.Changes) == 0
	switch {
	case request.DryRun && unchanged:
		fmt.Fprintln(&b, "no difference from the running configuration")
	case request.DryRun:
		fmt.Fprintln(&b, "dry run: these changes were not applied")
	case unchanged && len(result.Others) == 0:
		fmt.Fprintln(&b, "applied; no difference")
	}
	if result.Until != nil {
		until := result.Until.Local().Format(time.TimeOnly)
		fmt.Fprintf(&b, "will be undone at %s unless you run haldir confirm\n", until)
	}
	if request.Previous && !request.DryRun {
		b.WriteString(describeRollback(result))
	}
	return b.String()
}

// listChanges returns a line for each change of a configuration, and for each effect on
// clients.
func listChanges(result api.ReloadResult) string {
	var b strings.Builder
	PrintLines(&b, "", result.Changes...)
	PrintLines(&b, "clients: ", result.Losses...)
	return b.String()
}

// describeRollback names the nodes that have returned to their previous configuration.
func describeRollback(result api.ReloadResult) string {
	text := "rolled back on this node"
	also := "also on" // precedes the name of another node that has rolled back
	switch {
	case len(result.Others) == 0:
		text = "rolled back only on this node"
	case len(result.Changes) == 0:
		text = "nothing to undo on this node"
		also = "rolled back on"
	}
	restart := ""
	for _, o := range result.Others {
		missed := "was not asked"
		runsUnreached := o.Problem != "" && o.Problem != api.PartnerSilent
		if runsUnreached {
			missed = "was not reached"
			restart += o.Node + " will roll back when its confirmation timeout expires, " +
				"if haldir is still running there. Starting haldir applies the config on disk, so check that first\n"
		}
		text += aboutOther(o, also, missed)
	}
	if result.RolledBack != nil {
		text += "; the file on disk is unchanged, so fix it before the next reload or restart applies it"
	}
	return text + "\n" + restart
}
