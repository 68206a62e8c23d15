package render

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/simulate"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// CheckReport is the output of haldir check in JSON.
type CheckReport struct {
	Right    bool               `json:"right"`
	Errors   config.Diagnostics `json:"errors"`
	Warnings config.Diagnostics `json:"warnings"`
	Digest   string             `json:"digest,omitempty"`
	Timers   []simulate.Outcome `json:"timers,omitempty"`
	// Pools lists every real server of every listener. It is set only with --probe.
	Pools []desired.Candidate `json:"pools,omitempty"`
	// Running reports whether the running daemon would accept the files. It is absent if no daemon runs with this
	// configuration.
	Running *ReloadVerdict `json:"running,omitempty"`
}

// ReloadVerdict reports whether the running daemon would accept the checked files.
type ReloadVerdict struct {
	Accepts bool     `json:"accepts"`
	Errors  []string `json:"errors,omitempty"`
}

// PrintWarnings prints the first warnings, and how many more there are.
func PrintWarnings(w io.Writer, warnings config.Diagnostics) {
	shown := min(len(warnings), config.MostShown)
	for _, warning := range warnings[:shown] {
		fmt.Fprintf(w, "warning: %v\n", warning)
	}
	if more := len(warnings) - shown; more > 0 {
		fmt.Fprintf(w, "… and %s more\n", phrase.Count(more, "warning"))
	}
}

// PrintCheck prints the warnings and the elections of a valid configuration.
func PrintCheck(w io.Writer, cfg *config.Config, elections []simulate.Outcome) {
	PrintWarnings(w, cfg.Warnings)
	fmt.Fprintf(w, "The configuration is valid: %s, %s.\n", phrase.Count(len(cfg.VRRP), "virtual router"), phrase.Count(len(cfg.Services), "service"))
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
				name, n.Priority, taker, simulate.RoundUp(n.Crash), taker, simulate.RoundUp(n.Planned))
		}
		_ = table.Flush()
		printPriorityRanges(w, p)
		fmt.Fprintf(w, "  %s\n", normalMaster(p))
	}
	if s, exists := slicesx.Find(cfg.Services, func(s config.Service) bool { return !s.NAT() && len(s.RemoteServers()) > 0 }); exists {
		fmt.Fprintf(w, "\nTest service %q from a client: with %s, a request from the master itself gets no answer.\n", s.Name, s.Forward)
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

// PrintPools prints the pool of each listener as a table.
func PrintPools(w io.Writer, candidates []desired.Candidate, p Paint) {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	head := ""
	for _, c := range candidates {
		if title := fmt.Sprintf("service %q at %s", c.Service, c.Listen); title != head {
			head = title
			fmt.Fprintf(table, "\n%s\n", title) // a line without tabs starts new columns
		}
		verdict := p.good("in")
		switch {
		case c.Health == healthcheck.Down:
			verdict = p.bad("out")
		case !c.In():
			verdict = p.middle("unknown")
		}
		fmt.Fprintf(table, "  %s\t%s\tweight %d\t%s\n", c.Real, verdict, c.Weight, reasons(c))
	}
	_ = table.Flush()
}

// reasons returns the result of each check of a candidate.
func reasons(c desired.Candidate) string {
	var out []string
	for _, check := range c.Checks {
		text := phrase.Join(string(check.Reason), check.Detail)
		if check.Duration > 0 {
			text += fmt.Sprintf(" in %s", check.Duration.Round(10*time.Microsecond))
		}
		if len(c.Checks) > 1 {
			text = check.Target + ": " + text
		}
		if check.Warning && check.Health == healthcheck.Up {
			text = "warning: " + text
		}
		out = append(out, text)
	}
	return cmp.Or(strings.Join(out, "; "), "not checked")
}
