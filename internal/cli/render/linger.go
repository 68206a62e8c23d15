package render

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Lingers returns a line for each block whose connections finish on a node. An empty name means this node.
func Lingers(node string, all []api.LingerStatus) string {
	var b strings.Builder
	for _, l := range all {
		fmt.Fprintf(&b, "%s: %s may finish on %s for another %s\n",
			l.Router, lingering(l.Connections), cmp.Or(node, "this node"), timeLeft(l.Left))
	}
	return b.String()
}

// LingerProgress sums up the connections that finish on this node, in one line. It returns the counts on their
// own as well, because the rest of the line changes every second.
func LingerProgress(all []api.LingerStatus) (line, counts string) {
	var sum api.LingerStatus
	byPort := make(map[uint16]int)
	for _, l := range all {
		sum.Connections += l.Connections
		sum.Left = max(sum.Left, l.Left)
		for _, p := range l.Ports {
			byPort[p.Port] += p.Connections
		}
	}
	var ports []string
	for _, port := range slices.Sorted(maps.Keys(byPort)) {
		if port != 0 {
			ports = append(ports, fmt.Sprintf("%d on port %d", byPort[port], port))
		}
	}
	if n := byPort[0]; n > 0 && len(ports) > 0 {
		ports = append(ports, fmt.Sprintf("%d on other ports", n))
	}
	total, perPort := lingering(sum.Connections), phrase.IfSet(" (%s)", strings.Join(ports, ", "))
	return fmt.Sprintf("waiting for %s, %s left%s", total, timeLeft(sum.Left), perPort), total + perPort
}

// Relays returns a line for each block whose connections finish on another node.
func Relays(all []api.RelayStatus) string {
	var b strings.Builder
	for _, r := range all {
		fmt.Fprintf(&b, "%s: this node relays older connections to %s, where they finish", r.Router, r.To)
		if r.Stalled > 0 {
			fmt.Fprintf(&b, "; it gave up on %s that stalled", phrase.Count(r.Stalled, "connection"))
		}
		b.WriteString("\n")
	}
	return b.String()
}

// lingerNotes returns the lines of the status about connections that finish on the old master.
func lingerNotes(s api.Status) string { return Lingers("", s.Lingers) + Relays(s.Relays) }

// connectionNotes returns what a handover has done to open connections.
func connectionNotes(c api.HandedConnections) (notes []string) {
	if c.NoLinger != "" {
		notes = append(notes, "no linger: "+c.NoLinger)
	}
	if c.Shortened != "" {
		notes = append(notes, "the linger is cut short, because "+c.Shortened)
	}
	remedy := phrase.IfSet("; %s would keep them", c.KeptBy)
	switch {
	case c.Uncounted != "":
		notes = append(notes, "unknown how many connections were cut ("+c.Uncounted+")"+remedy)
	case c.Cut > 0:
		notes = append(notes, phrase.Count(c.Cut, "connection")+" cut"+remedy)
	}
	if c.Uncopied != "" {
		notes = append(notes, "the new master may be missing idle connections and persistence, "+
			"because the connection table wasn't fully copied: "+c.Uncopied)
	}
	return notes
}

// lingering names a number of connections. Zero means that they have not been counted.
func lingering(connections int) string {
	if connections == 0 {
		return "open connections"
	}
	return phrase.Count(connections, "connection")
}

func timeLeft(left api.Milliseconds) string { return left.Duration().Round(time.Second).String() }
