package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
)

// probe runs every check of a configuration once, from this host. It returns all real servers, and whether each
// would be in its pool.
func (s *settings) probe(ctx context.Context, cfg *config.Config) ([]desired.Candidate, error) {
	ctx, stop := interruptible(ctx)
	defer stop()
	probes := desired.NewProbes(cfg)
	here, elsewhere := probes.Here()
	health := make(map[string]healthcheck.Verdict)
	for _, t := range elsewhere {
		health[t.ID] = desired.FirstVerdict(t, healthcheck.Result{
			Outcome: healthcheck.Inconclusive, Reason: healthcheck.ReasonCannot,
			Detail: "this check needs the IPVS of a running director: see haldir status there",
		}, 0)
	}
	progress := &tally{to: s.stderr, all: len(here), printed: time.Now()}
	defer showProgress(s.stderr, "")
	log := slog.New(slog.NewTextHandler(s.stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	err := healthcheck.Once(ctx, here, log, func(t healthcheck.Target, r healthcheck.Result, took time.Duration) {
		health[t.ID] = desired.FirstVerdict(t, r, took)
		progress.add(r.Outcome == healthcheck.Fail, time.Now())
	})
	return desired.Preview(cfg, probes, health), err
}

// progressEvery is the time between two progress lines if the output is not a terminal.
const progressEvery = 2 * time.Second

// tally shows how many checks are done.
type tally struct {
	to                io.Writer
	all, done, failed int
	printed           time.Time // when the last line was printed
}

func (t *tally) add(failed bool, now time.Time) {
	t.done++
	if failed {
		t.failed++
	}
	text := fmt.Sprintf("%d of %s done, %d failed", t.done, count(t.all, "check"), t.failed)
	showProgress(t.to, text)
	if !terminal(t.to) && now.Sub(t.printed) >= progressEvery {
		t.printed = now
		fmt.Fprintln(t.to, text)
	}
}

// printPools prints the pool of each listener as a table.
func printPools(w io.Writer, candidates []desired.Candidate, p paint) {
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
		text := listed(string(check.Reason), check.Detail)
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
