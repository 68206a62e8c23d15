package eligibility

import (
	"cmp"
	"slices"

	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

// Candidate is another node that takes part in a virtual router's election, with what it reports about that router.
type Candidate struct {
	Node string
	peermsg.Router
}

// Candidates returns the nodes that would take a router over if this one gave it up, starting with the highest
// priority. It predicts the election, so it leaves out a node that's ineligible or a last resort, unless the caller
// tolerates that kind of hindrance, and ignores how well a node would serve. That's for Facts.Objections.
func Candidates(v nodeview.View, router string, tolerated ...hindrance.Kind) (all []Candidate) {
	for i := range v.Peers {
		p := &v.Peers[i]
		if p.Node == v.Config.Node || p.Silent(v.Now) {
			continue
		}
		r := p.Router(router)
		kind := orStarting(r.Ineligible, r.State).Kind
		switch {
		case p.Maintenance:
			kind = hindrance.Maintenance
		case r.Name == "" && (p.Partial || p.ConfigDigest != v.Config.Digest()): // it may have another name there
			kind = hindrance.Truncated
		case r.Name == "":
			kind = hindrance.Removed
		case r.CededBy == peermsg.ByShutdown:
			kind = hindrance.Stopped
		case r.State.Holds() && !r.Ineligible.MakesIneligible():
			kind = hindrance.Outdated
		}
		if kind == "" || slices.Contains(tolerated, kind) {
			all = append(all, Candidate{Node: p.Node, Router: r})
		}
	}
	slices.SortStableFunc(all, func(a, b Candidate) int { return cmp.Compare(b.Priority, a.Priority) })
	return all
}
