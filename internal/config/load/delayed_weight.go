package load

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// warnDelayedWeights warns if preempt_delay keeps the addresses on a master that has failed. A weight moves them by
// preemption, so the healthy backup waits for the delay.
func (doc *document) warnDelayedWeights(b *vrrpBlock) {
	if !delaysPreemption(&doc.config, b.VRRP) {
		return
	}
	if doc.config.FollowsLeader(b.VRRP) {
		return // warnPreemptedLeader advises against any preemption
	}
	weighted := failureWeights(&doc.config, b.VRRP)
	if !causePreemption(&doc.config, b.VRRP, weighted) {
		return
	}
	names := slicesx.Map(weighted, config.Tracker.Name)
	doc.report.warn(b.at("preempt_delay"), problem{
		message: fmt.Sprintf("adds %g s to an outage, because the backup also waits "+
			"when a tracker with a weight fails on the master: %s",
			b.PreemptDelay.Seconds(), phrase.List(names, 3)),
		legal: "keep_if_all_down = true instead of the weight, or no preempt_delay",
	})
}

// delaysPreemption reports whether the preempt_delay of v decides when a backup preempts. A sync group preempts only
// if all members do, and after the longest delay.
func delaysPreemption(c *config.Config, v config.VRRP) bool {
	if !v.Preempt || v.PreemptDelay == 0 {
		return false
	}
	group := c.GroupOf(v.Name)
	if group == nil {
		return true
	}
	return !slices.ContainsFunc(c.VRRP, func(other config.VRRP) bool {
		waitsLonger := !other.Preempt || other.PreemptDelay > v.PreemptDelay
		return waitsLonger && slices.Contains(group.Members, other.Name)
	})
}

// failureWeights returns the trackers with a weight whose failure can mean an outage. It omits files, which operators
// use for planned moves, and servers that only express a preference.
func failureWeights(c *config.Config, v config.VRRP) []config.Tracker {
	return slicesx.Filter(c.Trackers(v), func(t config.Tracker) bool {
		preference := t.OfServer() && !c.DecidesService(v, t)
		return t.Weight != 0 && !t.Factor().SetByOperator && !preference
	})
}

// causePreemption reports whether the failure of these trackers can put a master below a healthy backup.
func causePreemption(c *config.Config, v config.VRRP, failed []config.Tracker) bool {
	bases := slicesx.Map(v.Priorities.Nodes(), v.Priorities.For)
	if len(bases) < 2 {
		// The priority of the other node is equal or unknown, so any weight may be enough.
		own := v.Priorities.Lowest()
		bases = []uint8{own, own}
	}
	// An owner ignores both the weights and the delay.
	bases = slicesx.Filter(bases, func(base uint8) bool { return base != track.Owner })
	slices.Sort(bases)

	healthy := 0
	for _, t := range c.Trackers(v) {
		healthy += max(t.Weight, 0)
	}
	failing := healthy
	for _, t := range failed {
		failing -= max(t.Weight, -t.Weight)
	}
	for i := 1; i < len(bases); i++ {
		master := track.Clamp(bases[i], int(bases[i])+failing)
		backup := track.Clamp(bases[i-1], int(bases[i-1])+healthy)
		if master < backup {
			return true
		}
	}
	return false
}
