package render

import (
	"fmt"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Lingers returns a line for each block whose connections finish on this node.
func Lingers(all []api.LingerStatus) string {
	var b strings.Builder
	for _, l := range all {
		fmt.Fprintf(&b, "%s: %s may finish on this node, for %s more\n", l.Router, lingering(l.Connections), timeLeft(l.Left))
	}
	return b.String()
}

// LingerProgress sums up the connections that finish on this node, in one line.
func LingerProgress(all []api.LingerStatus) string {
	var sum api.LingerStatus
	for _, l := range all {
		sum.Connections += l.Connections
		sum.Left = max(sum.Left, l.Left)
	}
	return fmt.Sprintf("waiting for %s, %s left", lingering(sum.Connections), timeLeft(sum.Left))
}

// lingerNotes returns the lines of the status about connections that finish on the old master.
func lingerNotes(s api.Status) string {
	text := Lingers(s.Lingers)
	for _, r := range s.Relays {
		text += fmt.Sprintf("%s: this node relays older connections to %s, where they finish\n", r.Router, r.To)
	}
	return text
}

// lingering names a number of connections. Zero means that they have not been counted.
func lingering(connections int) string {
	if connections == 0 {
		return "open connections"
	}
	return phrase.Count(connections, "connection")
}

func timeLeft(left api.Milliseconds) string { return left.Duration().Round(time.Second).String() }
