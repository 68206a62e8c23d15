package pairverdict

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// moveOr returns the remedy for an outage. That's the advice in repair, with moving the VIP as an alternative if that
// would help. The move comes first in the text, because repair may end with a shell comment.
func (f facts) moveOr(r eligibility.Router, repair string) string {
	return phrase.IfSet("%s, or ", f.move(r)) + repair
}

// move returns advice on how to move r's VIPs to a node that doesn't share the master's fault. It returns "" if no
// better node is known, since any other move would be refused or take the outage along.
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
		case other.CanTakeOver && len(objections.Tolerating(hindrance.TrackerDown, hindrance.TooOld)) == 0:
			return fmt.Sprintf("run haldir failover --force on %s if %s can serve even though %s",
				master.Node, other.Node, objections[0].Objection())
		}
	}
	return ""
}

// unreached reports whether r has a service whose real servers don't answer at the VIP. The cause is usually on those
// servers, so moving the VIP wouldn't help.
func (f facts) unreached(r eligibility.Router) bool {
	return slices.ContainsFunc(f.Unreached, func(name string) bool { return slices.Contains(r.Services, name) })
}

// servesBetter reports whether clients would gain something and lose nothing if other replaced master. It's false for a
// node that has never been heard from.
func (f facts) servesBetter(r eligibility.Router, other, master eligibility.Member) bool {
	if len(f.Losses(r, master, other)) > 0 || f.Hindrances(r, other).Has(hindrance.Unheard) {
		return false
	}
	opensPort := slices.ContainsFunc(r.ClientPorts(master.ClosedPorts), other.OpenPorts.Has)
	return opensPort || len(f.Losses(r, other, master)) > 0
}
