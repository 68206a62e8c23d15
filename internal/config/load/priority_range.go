package load

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// ineffectiveWeights returns warnings about the tracker weights of v that can never have an effect.
func ineffectiveWeights(c *config.Config, v config.VRRP) (out []string) {
	if !slices.ContainsFunc(c.Trackers(v), config.Tracker.ChangesPriority) {
		return nil
	}
	if !v.Preempt {
		out = append(out, "with preempt = false the weights of trackers have no effect: "+
			"a master stays master at any priority")
	}
	nodes := slicesx.Filter(c.Nodes(), func(name string) bool {
		return v.Priorities.For(name) != 0
	})
	for _, name := range nodes {
		if v.Priorities.For(name) == track.Owner {
			out = append(out, "weights have no effect on the priority 255 of "+name)
		}
	}
	if len(nodes) < 2 || !v.Preempt {
		return out
	}

	// A backup of equal priority does not preempt (RFC 9568, section 6.4.2).
	rangeOf := func(node string) config.PriorityRange {
		return c.PriorityRange(v, v.Priorities.For(node))
	}
	highestFirst := func(a, b string) int {
		return cmp.Compare(rangeOf(b).Healthy, rangeOf(a).Healthy)
	}
	slices.SortStableFunc(nodes, highestFirst)
	first := rangeOf(nodes[0])
	second := rangeOf(nodes[1])
	hasOwnWarning := first.Healthy == track.Owner || notAboveFloor(c, v) != nil
	alwaysWins := !first.Out && first.Low >= second.Healthy
	if alwaysWins && !hasOwnWarning {
		out = append(out, fmt.Sprintf("no tracker can move the VIP away from %s, "+
			"whose priority is at least %d, while %s has %d: use larger weights, or none",
			nodes[0], first.Low, nodes[1], second.Healthy))
	}
	return out
}

// notAboveFloor returns the nodes whose priority is at most track.Floor, if weights would lower another node below
// that. Weights stop at the floor, so such a node does not take over. If the priority is a single number, the name of
// the node is empty.
func notAboveFloor(c *config.Config, v config.VRRP) (nodes []string) {
	worst := 0
	for _, t := range c.Trackers(v) {
		worst += t.Factor().Worst()
	}
	named := v.Priorities.Nodes()
	if len(named) == 0 {
		named = []string{""}
	}
	for _, node := range named {
		dropsBelowFloor := func(other string) bool {
			base := int(v.Priorities.For(other))
			weightsApply := base > track.LastResort && base != track.Owner
			return other != node && weightsApply && base+worst < track.Floor
		}
		priority := c.PriorityRange(v, v.Priorities.For(node))
		if priority.Healthy > track.Floor {
			continue
		}
		// If the config names no other node, that node has a config of its own, probably with the same trackers.
		unnamedNodeDrops := len(named) == 1 && worst < 0
		if slices.ContainsFunc(named, dropsBelowFloor) || unnamedNodeDrops {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// warnLowPriorities warns of the priorities 1 and 2 where they have a surprising effect, because 1 marks a last resort.
func (doc *document) warnLowPriorities(b *vrrpBlock) {
	at := func(node string) place {
		if f, named := b.byNode[node]; named {
			return f.place
		}
		return b.at("priority")
	}
	if b.Preempt {
		for _, node := range notAboveFloor(&doc.config, b.VRRP) {
			doc.report.warn(at(node), problem{
				message: "weights lower the other node only to 2, " +
					"so a node with this priority does not take over from it",
				legal: "3 or more",
			})
		}
	}
	// With a shared table, all nodes know that the 1 was configured.
	named := b.Priorities.Nodes()
	if len(named) < 2 && b.Priorities.Lowest() == track.LastResort {
		node := ""
		if len(named) == 1 {
			node = named[0]
		}
		doc.report.warn(at(node), problem{
			message: "1 marks a last resort: a node with a different config takes over from this one immediately, " +
				"even with preempt = false or preempt_delay",
			legal: "3 or more, or the same table on all nodes",
		})
	}
}

// warnIneffective warns of trackers that can have no effect.
func (doc *document) warnIneffective(b *vrrpBlock) {
	at := b.place
	if len(b.track) > 0 {
		at = b.track[0].head
	}
	for _, message := range ineffectiveWeights(&doc.config, b.VRRP) {
		doc.report.warn(at, problem{message: message})
	}
}
