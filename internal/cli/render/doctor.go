package render

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Examination is the output of haldir doctor.
type Examination struct {
	Node     string           `json:"node"`
	Roles    []string         `json:"roles"`
	Findings []doctor.Finding `json:"findings"`
	Unknown  []facts.Unknown  `json:"unknown"`
	Daemon   *doctor.Daemon   `json:"daemon,omitempty"`
}

// Doctor formats the findings.
func Doctor(e Examination, p Paint) string {
	var b strings.Builder
	role := cmp.Or(strings.Join(e.Roles, ", "), "neither a node nor a real server in the configuration")
	if e.Node != "" {
		fmt.Fprintf(&b, "%s  %s\n", p.head(e.Node), p.faint(role))
	}

	detail := func(label, text string) {
		fmt.Fprintf(&b, "         %s  %s\n", p.faintf("%-11s", label), text)
	}
	counts := make(map[doctor.Severity]int)
	for _, f := range e.Findings {
		counts[f.Severity]++
		mark := p.faint("note   ")
		switch f.Severity {
		case doctor.Fault:
			mark = p.bad("FAULT  ")
		case doctor.Warning:
			mark = p.warning("warning")
		}
		fmt.Fprintf(&b, "\n%s  %s: %s\n", mark, p.head(f.ID), f.Title)
		detail("evidence", f.Evidence)
		detail("consequence", f.Consequence)
		detail("remedy", p.pasteable(f.Remedy))
	}
	if len(e.Findings) > 0 {
		b.WriteByte('\n')
	}

	for _, u := range e.Unknown {
		fmt.Fprintf(&b, "%s  %s: %s\n", p.warning("unknown"), u.What, u.Reason)
	}
	if d := e.Daemon; d != nil {
		PrintLines(&b, p.bad("daemon ")+"  ", d.Problems...)
		PrintLines(&b, p.head("next   ")+"  ", d.Next)
	}

	switch {
	case counts[doctor.Fault] > 0:
		fmt.Fprintf(&b, "%s\n", p.bad(phrase.Count(counts[doctor.Fault], "fault")))
	case e.Daemon != nil:
		reported := phrase.Count(len(e.Daemon.Problems), "problem")
		fmt.Fprintf(&b, "%s\n", p.warning("no faults on this host, but the daemon reports "+reported))
	default:
		summary := p.good("no faults")
		for _, severity := range []doctor.Severity{doctor.Warning, doctor.Note} {
			if counts[severity] > 0 {
				summary += ", " + phrase.Count(counts[severity], string(severity))
			}
		}
		fmt.Fprintln(&b, summary)
	}
	return b.String()
}
