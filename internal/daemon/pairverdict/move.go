package pairverdict

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// moveOr returns a remedy for an outage. A move comes first, because the repair may end with a comment for the shell.
func (f facts) moveOr(r eligibility.Router, repair string) string {
	return phrase.IfSet("%s, or ", f.move(r)) + repair
}

// move returns the command that moves the address to a node without the master's fault. It is empty if no such node is
// known.
func (f facts) move(r eligibility.Router) string {
	master, served := r.Master()
	if !served || f.unreached(r) {
		return ""
	}
	for _, other := range r.Members {
		if other.Master || !f.servesBetter(r, other, master) {
			continue
		}
		hindrances := f.Hindrances(r, other)
		objections := f.Objections(r, master, other)
		switch {
		case hindrances.Has(hindrance.Maintenance) && !hindrances.Has(hindrance.Silent):
			return fmt.Sprintf("run haldir maintenance off on %s and then haldir failover on %s", other.Node, master.Node)
		case other.CanTakeOver && len(objections) == 0:
			return "run haldir failover on " + master.Node
		case other.CanTakeOver && len(objections.Tolerating(hindrance.TrackerDown)) == 0:
			return fmt.Sprintf("run haldir failover --force on %s if %s can serve even though %s",
				master.Node, other.Node, Objection(objections[0]))
		}
	}
	return ""
}

// unreached reports whether the real servers of a router's service do not answer at the virtual address. The cause is
// usually on these servers, so a move would not help.
func (f facts) unreached(r eligibility.Router) bool {
	return slices.ContainsFunc(f.Unreached, func(name string) bool { return slices.Contains(r.Services, name) })
}

// servesBetter reports whether a node has something that the master lacks, and lacks nothing else.
func (f facts) servesBetter(r eligibility.Router, other, master eligibility.Member) bool {
	if len(f.Losses(r, master, other)) > 0 || f.Hindrances(r, other).Has(hindrance.Unheard) {
		return false
	}
	opensPort := slices.ContainsFunc(r.ClientPorts(master.ClosedPorts), other.OpenPorts.Has)
	return opensPort || len(f.Losses(r, other, master)) > 0
}
