package keepalived

import (
	"fmt"
	"slices"
)

// takeoverPriority is the priority with which the first node with haldir takes over in docs/keepalived.md.
const takeoverPriority = 250

// maxWeighted is the highest priority that weights can lead to.
const maxWeighted = 254

// checkChangeover reports the properties of a virtual router that hinder the steps of docs/keepalived.md, or that
// change which node is elected. The parameter others lists the nodes of which only the priority is known.
func (t *translator) checkChangeover(r *router, others []Source) {
	if r.instance == "" {
		return // the router is new, so keepalived has no election to take over
	}
	maxIncrease := 0
	for _, k := range t.trackersOf(r) {
		maxIncrease += max(k.weight, 0)
	}
	for _, own := range r.perNode {
		if !own.advertises {
			t.notes.todo(own.Place, own.instance, "has no virtual_ipaddress, so this pair cannot switch node by node: "+
				"haldir advertises a placeholder, and each program drops the adverts of the other. "+
				"Stop keepalived on the backup and then on the master, before you start haldir on the master")
		}
		at := own.item("priority").Place
		about := fmt.Sprint("priority ", own.priority)
		withWeights := own.priority + maxIncrease
		if own.priority >= takeoverPriority || withWeights >= maxWeighted {
			t.notes.todo(at, about, "is too high for a switch without a pause, in which the other node takes over with %d: "+
				"first lower the priorities in keepalived, so that they stay below that with their weights, "+
				"and import again", takeoverPriority)
		}
		if own.startsAsMaster && r.hasEqualBackup(own.priority, others) {
			t.notes.todo(at, about, "is the same on another node, and haldir has no state MASTER, "+
				"so either node may become master at a start: give the preferred node a higher priority, "+
				"and set preempt = false if the addresses must not return to it")
		}
	}
}

// hasEqualBackup reports whether a node without state MASTER has the given priority.
func (r *router) hasEqualBackup(priority int, others []Source) bool {
	isEqualBackup := func(o *router) bool { return o.priority == priority && !o.startsAsMaster }
	hasPriority := func(o Source) bool { return o.Priority == priority }
	return slices.ContainsFunc(r.perNode, isEqualBackup) || slices.ContainsFunc(others, hasPriority)
}
