package render

import (
	"fmt"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/realserver"
)

// ServerStatus is the output of haldir realserver status.
type ServerStatus struct {
	Version int `json:"version"`
	// At is when the host was read.
	At       time.Time `json:"at"`
	Services []string  `json:"services"`
	// Connections counts the connections to TCP services. It is null if they could not be counted.
	Connections *int `json:"connections"`
	// Running reports whether a keeper runs; it is null if that is unknown. Keeper holds the keeper's last record; it
	// is null if there never was a keeper.
	Running  *bool                `json:"running"`
	Keeper   *realserver.Record   `json:"keeper"`
	Findings []realserver.Finding `json:"findings"`
	Problems []string             `json:"problems,omitempty"`
	Unknown  []string             `json:"unknown,omitempty"`
}

// Realserver formats the status.
func Realserver(s ServerStatus, p Paint) string {
	var b strings.Builder
	heading := p.head("real server of " + strings.Join(s.Services, ", "))
	read := "read " + s.At.Format(time.RFC3339)
	fmt.Fprintf(&b, "%s  %s\n", heading, p.faint(read))
	if s.Connections != nil {
		fmt.Fprintf(&b, "connections  %d\n", *s.Connections)
	}
	fmt.Fprintf(&b, "daemon       %s\n\n", keeperLine(s, p))
	b.WriteString(Findings(s.Findings, p))
	if len(s.Problems) > 0 || len(s.Unknown) > 0 {
		b.WriteByte('\n')
	}
	PrintLines(&b, p.warning("Unknown:")+" ", s.Unknown...)
	PrintLines(&b, p.bad("Problem:")+" ", s.Problems...)
	return b.String()
}

func keeperLine(s ServerStatus, p Paint) string {
	switch {
	case s.Running == nil:
		return p.warning("unknown whether it runs")
	case !*s.Running:
		return "not running: changes by other programs are not repaired"
	case s.Keeper == nil:
		return p.warning("starting")
	}
	k := s.Keeper
	pid := p.good(fmt.Sprintf("pid %d", k.PID))
	line := fmt.Sprintf("%s for %s, last applied %s ago, repaired %s",
		pid, Age(k.Since, s.At), Age(k.Applied, s.At), phrase.Times(k.Repairs))
	if k.Repairs > 0 {
		line += fmt.Sprintf(", last %s ago: %s", Age(k.RepairedAt, s.At), k.Repaired)
	}
	return line
}

// plainWords rewords the items of findings, which stay as they are in JSON.
var plainWords = strings.NewReplacer(
	"holders of", "hosts with",
	"clamp of TCP segments", "MSS limit",
	"ARP silence about", "ARP filter for",
)

// Findings formats each finding as one line.
func Findings(findings []realserver.Finding, p Paint) string {
	var b strings.Builder
	for _, f := range findings {
		mark := p.good("ok   ")
		wrong := ""
		if !f.OK {
			mark = p.bad("WRONG")
			wrong = fmt.Sprintf(", want %s%s", f.Want, phrase.Remedy(f.Remedy))
		}
		services := ""
		if names := strings.Join(f.Services, ", "); names != "" {
			services = "  " + p.faintf("(%s)", names)
		}
		fmt.Fprintf(&b, "%s  %s = %s%s%s\n", mark, plainWords.Replace(f.Item), f.Got, wrong, services)
	}
	return b.String()
}
