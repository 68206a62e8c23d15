package load

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// groupBlock is one [[sync_group]]: the result, and the places of its parts.
type groupBlock struct {
	config.SyncGroup
	*table
	members []field[string]
	track   []trackBlock
}

func (l *loader) decodeGroup(t *table) *groupBlock {
	g := &groupBlock{table: t}
	t.fill(syncGroupKeys, &g.SyncGroup)
	g.members, _ = t.strings("members", "names of [[vrrp]] blocks")
	g.track = l.decodeTrack(t)
	g.Track = trackers(g.track)
	g.Notify = l.decodeNotify(t, groupNotifyKeys, config.NotifyStates())
	g.Members = slicesx.Map(g.members, field[string].getValue)
	if len(g.members) == 1 {
		t.found.add(g.members[0].place, problem{
			message: "a group with one member has no effect",
			legal:   "at least two members",
		})
	}
	return g
}

// checkGroups checks the members of all groups.
func (doc *document) checkGroups() {
	seen := firstPlaces[string]{}
	names := slicesx.Map(doc.vrrp, func(b *vrrpBlock) string { return b.VRRP.Name })
	nodes := doc.config.Nodes()
	for _, g := range doc.groups {
		var distinct []*vrrpBlock // the first member, and those that differ from an earlier one
		for _, m := range g.members {
			taken := problem{message: "already a member of a group", legal: "each [[vrrp]] in one group"}
			if !m.good {
				continue
			}
			unique := seen.claim(m.value, m.place, &doc.report, taken)
			if !unique {
				continue
			}
			i := slices.Index(names, m.value)
			if i < 0 {
				doc.report.add(m.place, problem{
					message:    "there is no [[vrrp]] with this name",
					legal:      syntax.Shorten(commaList(names)),
					suggestion: nearestQuoted(m.value, names),
				})
				continue
			}
			differs := len(distinct) == 0
			for _, other := range distinct {
				differs = differs || doc.reportDifference(m.place, doc.vrrp[i], other, nodes)
			}
			if differs {
				distinct = append(distinct, doc.vrrp[i])
			}
		}
	}
}

// reportDifference reports the first difference that matters between two members. It returns false if there is none.
func (doc *document) reportDifference(at place, b, other *vrrpBlock, nodes []string) bool {
	if doc.nodesUnknown {
		return false
	}
	for _, node := range nodes {
		with, without := b, other
		if b.Priorities.For(node) == 0 {
			with, without = other, b
		}
		if with.Priorities.For(node) != 0 && without.Priorities.For(node) == 0 {
			doc.report.add(at, problem{
				message: fmt.Sprintf("%s has a priority in vrrp %q but none in vrrp %q",
					node, with.VRRP.Name, without.VRRP.Name),
				legal: "members with the same nodes",
			})
			return true
		}
	}

	for i, x := range nodes {
		for _, y := range nodes[i+1:] {
			if b.comparePriorities(x, y) != other.comparePriorities(x, y) {
				deciding := min(b.VRRP.Name, other.VRRP.Name) // the member whose name sorts first
				doc.report.warn(at, problem{
					message: fmt.Sprintf("%s and %s have a different order in vrrp %q: the order in vrrp %q counts",
						x, y, other.VRRP.Name, deciding),
				})
				return true
			}
		}
	}

	if b.VRRP.Preempt != other.VRRP.Preempt {
		doc.report.warn(at, problem{
			message: fmt.Sprintf("preempt differs from vrrp %q: the group preempts only if all members do",
				other.VRRP.Name),
		})
		return true
	}
	return false
}

// comparePriorities compares the priorities of two nodes.
func (b *vrrpBlock) comparePriorities(x, y string) int {
	return cmp.Compare(b.Priorities.For(x), b.Priorities.For(y))
}
