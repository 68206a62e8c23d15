package render

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/haldir-lb/haldir/internal/doctor/trace"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Journey formats the predicted path.
func Journey(j trace.Journey, p Paint) string {
	var b strings.Builder
	field := func(head string, lines ...string) {
		label := fmt.Sprintf("%-12s ", head)
		PrintLines(&b, label, lines...)
	}
	line := func(head, format string, args ...any) { field(head, fmt.Sprintf(format, args...)) }

	title := fmt.Sprintf("%s %s -> %s", j.Protocol, endpoint(j.Client), j.Target)
	fmt.Fprintf(&b, "%s\n\n", p.head(title))
	if j.Director != "" {
		line("director", "%s answers for %s", j.Director, j.Target.Addr())
	}
	if s := j.Service; s != nil {
		line("service", "%s%s, %s, according to %s", s.Match, phrase.InParentheses(s.Name), s.Scheduler, s.From)
	}
	if c := j.Choice; c != nil {
		chosen := "unknown"
		if c.Real.IsValid() {
			chosen = p.good(c.Real.String())
		}
		line("real server", "%s, chosen by the %s: %s", chosen, c.By, c.Why)
		for _, candidate := range c.Candidates {
			text := fmt.Sprintf("%-21s %s  weight %d  active %d  inactive %d",
				candidate.Real, candidate.Forward, candidate.Weight, candidate.Active, candidate.Inactive)
			if candidate.Out != "" {
				text = p.faint(text + "  excluded: " + candidate.Out)
			}
			field("", text)
		}
	}

	if len(j.Hops) > 0 {
		b.WriteByte('\n')
	}
	for i, hop := range j.Hops {
		assumed := ""
		if hop.Assumed {
			assumed = p.warning(" (assumed)")
		}
		label := fmt.Sprintf("hop %d", i+1)
		line(label, "%s -> %s%s", hop.From, hop.To, assumed)
		line("", "MAC %s -> %s", cmp.Or(hop.SourceMAC, "unknown"), cmp.Or(hop.DestinationMAC, "unknown"))
		if hop.Outer != nil {
			line("", "in %s, outer IP %s -> %s", hop.Outer.Type, hop.Outer.Source, hop.Outer.Destination)
		}
		line("", "IP %s -> %s", endpoint(hop.Source), endpoint(hop.Destination))
		field("", p.faint(hop.Note))
	}
	if len(j.Hops) > 0 {
		b.WriteByte('\n')
	}

	field("reply", j.Reply)
	if len(j.Needs) > 0 {
		field("needs", j.Needs[0])
		field("", j.Needs[1:]...)
	}
	field(p.warning("unknown"), j.Unknown...)
	field(p.bad("ends"), j.Ends)
	return b.String()
}

// Frame formats a frame as one line.
func Frame(f trace.Frame, p Paint) string {
	direction := "in "
	if f.Out {
		direction = "out"
	}
	at := f.At.Format("15:04:05.000000")
	from := Station{MAC: f.SourceMAC, Name: f.From}
	to := Station{MAC: f.DestinationMAC, Name: f.To}
	line := fmt.Sprintf("%s %s %s  %s -> %s  ", at, f.Interface, direction, from.named(), to.named())
	if f.Outer != nil {
		line += fmt.Sprintf("[%s %s -> %s] ", f.Outer.Type, f.Outer.Source, f.Outer.Destination)
	}
	addresses := fmt.Sprintf("%s -> %s", f.Source, f.Destination)
	line += p.head(addresses) + phrase.IfSet("  %s", f.Flags)
	return line + "  " + p.faintf("%d bytes", f.Length) + "\n"
}

// endpoint formats an address, with its port unless that is 0.
func endpoint(a netip.AddrPort) string {
	if a.Port() == 0 {
		return a.Addr().String()
	}
	return a.String()
}
