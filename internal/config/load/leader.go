package load

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/track"
)

// disableLeaderPreemption switches preemption off for the blocks that follow a leader, unless the config sets the key.
// A former leader that restarts may claim to lead for a few seconds, and writes to it would be lost.
func (l *loader) disableLeaderPreemption() {
	for i, b := range l.vrrp {
		if !b.has("preempt") && l.config.FollowsLeader(b.VRRP) {
			b.Preempt = false
			b.LeaderStays = true
			l.config.VRRP[i] = b.VRRP
		}
	}
}

// warnPreemptedLeader warns if a node that only claims to lead can take the addresses from the real leader.
func (doc *document) warnPreemptedLeader(b *vrrpBlock) {
	if !doc.config.FollowsLeader(b.VRRP) {
		return
	}
	const harm = "a former leader that restarts can take the VIP from the real one, and writes get lost"
	owner := func(node string) bool { return b.Priorities.For(node) == track.Owner }
	switch {
	case b.Preempt:
		doc.report.warn(b.at("preempt"), problem{
			message: harm,
			legal:   "preempt = false", // without the key, the digest would not show a node that lacks the change
		})
	case slices.ContainsFunc(b.Priorities.Nodes(), owner):
		doc.report.warn(b.at("priority"), problem{
			message: "255 always preempts, so " + harm,
			legal:   "at most 254",
		})
	case b.LeaderStays && b.PreemptDelay > 0:
		doc.report.warn(b.at("preempt_delay"), problem{
			message: "no effect: with leader = true, a node does not preempt",
		})
	}
}
