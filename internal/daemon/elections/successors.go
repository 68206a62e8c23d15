package elections

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

// successors records, for each virtual router that another node reports, whether that node could take the router over.
type successors map[candidate]bool

// candidate identifies a virtual router on another node, by the RunID of that node and the name of the router.
type candidate struct{ run, router string }

// exist reports whether another node could take over if this one gave up a router. When in doubt it says yes, so that
// trackers keep their configured timeouts.
func (s successors) exist(v nodeview.View, router string) bool {
	// Only one node can be the leader, so we know the answer without a message.
	if v.FollowsLeader(router) {
		return false
	}
	isOther := func(p peermsg.Peer) bool { return p.Node != v.Config.Node }
	// No other node has been heard, but one might be running keepalived, which sends no messages.
	if !slices.ContainsFunc(v.Peers, isOther) {
		return true
	}
	return slices.ContainsFunc(v.Peers, func(p peermsg.Peer) bool { return isOther(p) && s.takesPart(v, p, router) })
}

// takesPart reports whether the node p takes part in a router's election, or might.
func (s successors) takesPart(v nodeview.View, p peermsg.Peer, router string) bool {
	if p.Maintenance || p.Silent(v.Now) {
		return false
	}
	if eligible, reported := s[candidate{p.RunID, router}]; reported {
		return eligible
	}
	// The message doesn't mention the router. It may have been left out for lack of room, or have a different name in
	// that node's config.
	return p.Partial || p.ConfigDigest != v.Config.Digest()
}

// mayTakeOver reports whether a node with this hindrance counts as able to take over. A node that's stopped or starting
// does, or else each restart after a hang would delay the next takeover (see policy.Tracker). If the node stays
// stopped, it goes silent and no longer counts.
func mayTakeOver(h hindrance.Hindrance) bool {
	return !h.MakesIneligible() || h.Is(hindrance.Stopped, hindrance.Starting)
}
