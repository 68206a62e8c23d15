package elections

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

// successors records whether the other nodes report that they take part in an election.
type successors map[candidate]bool

// candidate identifies a virtual router on another node, by the RunID of that node and the name of the router.
type candidate struct{ run, router string }

// exist reports whether another node could take over if this one gave up a router. In doubt it could, so that the
// timeouts of the file apply.
func (s successors) exist(v nodeview.View, router string) bool {
	if v.FollowsLeader(router) { // this needs no message: only one node can be the leader
		return false
	}
	isOther := func(p peermsg.Peer) bool { return p.Node != v.Config.Node }
	if !slices.ContainsFunc(v.Peers, isOther) { // keepalived sends no messages
		return true
	}
	return slices.ContainsFunc(v.Peers, func(p peermsg.Peer) bool { return isOther(p) && s.takesPart(v, p, router) })
}

// takesPart reports whether another node is in the election of a router, or might be.
func (s successors) takesPart(v nodeview.View, p peermsg.Peer, router string) bool {
	if p.Maintenance || p.Silent(v.Now) {
		return false
	}
	if eligible, reported := s[candidate{p.RunID, router}]; reported {
		return eligible
	}
	// It may have left the router out, or have another name for it.
	return p.Partial || p.ConfigDigest != v.Config.Digest()
}

// mayTakeOver reports whether a node with this hindrance counts as a successor. One that restarts does, or each restart
// after a hang would delay the next takeover. If it stays stopped, it falls silent.
func mayTakeOver(h hindrance.Hindrance) bool {
	return !h.MakesIneligible() || h.Is(hindrance.Stopped, hindrance.Starting)
}
