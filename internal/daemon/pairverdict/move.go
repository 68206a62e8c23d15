package pairverdict

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/hindrance"
)

// orMove returns the end of a remedy for an outage: the command that moves the address to a node without the master's
// fault. It is empty if no such node is known.
func (f facts) orMove(r eligibility.Router) string {
	master, served := r.Master()
	if !served {
		return ""
	}
	for _, other := range r.Members {
		if other.Master || !f.servesBetter(r, other, master) {
			continue
		}
		hindrances := f.Hindrances(r, other)
		switch {
		case hindrances.Has(hindrance.Maintenance) && !hindrances.Has(hindrance.Silent):
			return fmt.Sprintf(", or run haldir maintenance off on %s and then haldir failover on %s",
				other.Node, master.Node)
		case other.CanTakeOver && len(f.Objections(r, master, other)) == 0:
			return ", or run haldir failover on " + master.Node
		}
	}
	return ""
}

// servesBetter reports whether a node has something that the master lacks, and lacks nothing else.
func (f facts) servesBetter(r eligibility.Router, other, master eligibility.Member) bool {
	if len(f.Losses(r, master, other)) > 0 || f.Hindrances(r, other).Has(hindrance.Unheard) {
		return false
	}
	opensPort := slices.ContainsFunc(r.ClientPorts(master.Closed), other.Open.Has)
	return opensPort || len(f.Losses(r, other, master)) > 0
}
