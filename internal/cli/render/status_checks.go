package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Checks formats the checks of a real server.
func Checks(report api.ChecksReport, p Paint) string {
	var b strings.Builder
	for i, c := range report.Checks {
		if i > 0 {
			b.WriteByte('\n')
		}
		users := p.faint("used by " + strings.Join(c.Services, ", "))
		health := p.health(c.Health, string(c.Health))
		fmt.Fprintf(&b, "%s %s for %s  %s\n", p.head(c.Target), health, Age(c.Since, report.At), users)
		if c.Checked != nil {
			took := c.Duration.Duration().Round(10 * time.Microsecond)
			fmt.Fprintf(&b, "  %s in %s: %s\n", describeChecked(c.Checked), took, phrase.Join(c.Reason, c.Detail))
		}
		if c.Stale {
			fmt.Fprintf(&b, "  %s\n", p.warning("stale: not confirmed by a recent check"))
		}
		rising := phrase.IfSet("%d successes in a row", c.Rising)
		falling := phrase.IfSet("%d failures in a row", c.Falling)
		flapping := phrase.IfSet("flapping: needs %d successes in a row to return", c.Flapping)
		PrintLines(&b, "  ", rising, falling, p.warning(flapping))
		if c.Share != nil {
			fmt.Fprintf(&b, "  requests %d%% of its weight\n", *c.Share)
		}
		for _, r := range slices.Backward(c.History) { // the newest first
			renderRecord(&b, r, report.At, p)
		}
	}
	PrintLines(&b, p.warning("unknown")+" history: ", report.Unknown)
	return b.String()
}

func renderRecord(b *strings.Builder, r api.CheckRecord, now time.Time, p Paint) {
	outcome := fmt.Sprintf("%-17s", r.Outcome)
	switch {
	case r.Outcome == "passed" && !r.Warning:
		outcome = p.good(outcome)
	case r.Outcome == "failed":
		outcome = p.bad(outcome)
	default:
		outcome = p.warning(outcome)
	}
	when := Age(r.Last, now) + " ago"
	if r.Count > 1 {
		when = fmt.Sprintf("%s to %s ago", Age(r.First, now), Age(r.Last, now))
	}
	longest := r.Longest.Duration().Round(10 * time.Microsecond)
	note := p.faintf("(then %s, %s at most)", r.Health, longest)
	fmt.Fprintf(b, "  %s %6d×  %-24s %s %s\n", outcome, r.Count, when, phrase.Join(r.Reason, r.Detail), note)
	for line := range strings.Lines(r.Output) {
		line = strings.TrimRight(line, "\n")
		fmt.Fprintf(b, "    %s\n", p.faint("| "+line))
	}
}
