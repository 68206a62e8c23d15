package render

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

// Handovers returns a line about each virtual router, and further ones about connections that suffer.
func Handovers(all []api.Handover) string {
	var b strings.Builder
	for _, h := range all {
		took := h.Took.Duration().Round(time.Millisecond)
		successor := cmp.Or(h.Node, h.To)
		switch {
		case h.Problem != "":
			fmt.Fprintf(&b, "%s: %s\n", h.Router, h.Problem)
		case h.Taken:
			fmt.Fprintf(&b, "%s: taken back in %s\n", h.Router, took)
		case h.AwaitsFailback:
			fmt.Fprintf(&b, "%s: handed over to %s in %s; it stays there until you run haldir failback\n",
				h.Router, successor, took)
		default:
			fmt.Fprintf(&b, "%s: handed over to %s in %s\n", h.Router, successor, took)
		}
		for _, note := range connectionNotes(h.Connections) {
			fmt.Fprintf(&b, "%s: %s\n", h.Router, note)
		}
	}
	return b.String()
}

// Zeroed returns a line about the counters of each listener.
func Zeroed(result api.ZeroResult) string {
	var text strings.Builder
	for _, z := range result.Services {
		fmt.Fprintf(&text, "%s at %s: ", z.Service, z.Listen)
		switch {
		case z.Problem != "":
			fmt.Fprintln(&text, z.Problem)
		case z.Before == nil:
			fmt.Fprintln(&text, "not in the kernel of this node")
		default:
			fmt.Fprintf(&text, "0, after %d connections, %d packets in and %d out\n",
				z.Before.Connections, z.Before.InPackets, z.Before.OutPackets)
		}
	}
	return text.String()
}
