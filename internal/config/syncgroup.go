package config

import (
	"cmp"
	"fmt"
	"slices"
)

// SyncGroup makes virtual routers move as one.
type SyncGroup struct {
	Name    string
	Members []string // names of [[vrrp]] blocks, at least two, in the order of the file
	// Track lists the trackers that apply to every member, in addition to the member's own trackers.
	Track []Tracker
	// Notify lists the hooks to run when the group changes its state. It may be nil.
	Notify *Notify
}

// GroupOf returns the sync group of a virtual router, or nil. It also accepts the name of a [[vrrp]] block.
func (c *Config) GroupOf(vrrp string) *SyncGroup {
	for i := range c.SyncGroups {
		if slices.Contains(c.SyncGroups[i].Members, Block(vrrp)) {
			return &c.SyncGroups[i]
		}
	}
	return nil
}

// Trackers returns all trackers of a virtual router. In a group these include the trackers of the
// group and of all members, because they move as one.
func (c *Config) Trackers(v VRRP) []Tracker {
	group := c.GroupOf(v.Name)
	if group == nil {
		return v.Track
	}
	all := slices.Clone(group.Track)
	for _, member := range c.VRRP {
		if slices.Contains(group.Members, Block(member.Name)) {
			all = append(all, member.Track...)
		}
	}
	seen := map[string]bool{}
	return slices.DeleteFunc(all, func(t Tracker) bool {
		key := t.String() + t.Target() // the name does not show secrets, which may differ
		again := seen[key]
		seen[key] = true
		return again
	})
}

// KeepsIfAllDown reports whether a virtual router keeps its addresses while trackers are down on every node. In a
// group, one member with this setting is enough, because the members move as one.
func (c *Config) KeepsIfAllDown(v VRRP) bool {
	group := c.GroupOf(v.Name)
	if group == nil {
		return v.KeepIfAllDown
	}
	return slices.ContainsFunc(c.VRRP, func(member VRRP) bool {
		return member.KeepIfAllDown && slices.Contains(group.Members, member.Name)
	})
}

// groupBlock is one [[sync_group]]: the result, and the places of its parts.
type groupBlock struct {
	SyncGroup
	*table
	members []field[string]
	track   []trackBlock
}

func (l *loader) decodeGroup(t *table) *groupBlock {
	g := &groupBlock{table: t}
	t.fill(syncGroupKeys, &g.SyncGroup)
	g.members, _ = t.strings("members", "names of [[vrrp]] blocks")
	g.track = l.decodeTrack(t)
	g.Track, g.Notify = trackers(g.track), l.decodeNotify(t, groupNotifyKeys, NotifyStates())
	g.Members = each(g.members, field[string].text)
	if len(g.members) == 1 {
		t.found.add(g.members[0].place, problem{message: "a group with one member has no effect", legal: "at least two members"})
	}
	return g
}

// checkGroups checks the members of all groups.
func (doc *document) checkGroups() {
	member := firsts[string]{}
	for _, g := range doc.groups {
		var blocks []*vrrpBlock
		for _, m := range g.members {
			if !m.good || !member.claim(m.value, m.place, &doc.report, problem{message: "already a member of a group", legal: "each [[vrrp]] in one group"}) {
				continue
			}
			names := each(doc.vrrp, func(b *vrrpBlock) string { return b.VRRP.Name })
			i := slices.Index(names, m.value)
			if i < 0 {
				doc.report.add(m.place, problem{message: "there is no [[vrrp]] with this name", legal: shorten(list(names)), suggestion: nearestQuoted(m.value, names)})
				continue
			}
			for _, other := range blocks {
				if doc.reportDifference(m.place, doc.vrrp[i], other) {
					break
				}
			}
			blocks = append(blocks, doc.vrrp[i])
		}
	}
}

// reportDifference reports the first difference that matters between two members. It returns false if there is none.
func (doc *document) reportDifference(at place, b, other *vrrpBlock) bool {
	if doc.nodesUnknown {
		return false
	}
	nodes := doc.config.Nodes()
	for _, node := range nodes {
		with, without := b, other
		if b.Priorities.For(node) == 0 {
			with, without = other, b
		}
		if with.Priorities.For(node) != 0 && without.Priorities.For(node) == 0 {
			doc.report.add(at, problem{
				message: fmt.Sprintf("%s has a priority in vrrp %q but none in vrrp %q", node, with.VRRP.Name, without.VRRP.Name),
				legal:   "members with the same nodes",
			})
			return true
		}
	}
	for i, x := range nodes {
		for _, y := range nodes[i+1:] {
			if order(b, x, y) != order(other, x, y) {
				doc.report.warn(at, problem{message: fmt.Sprintf("%s and %s have a different order in vrrp %q: the order in vrrp %q counts",
					x, y, other.VRRP.Name, min(b.VRRP.Name, other.VRRP.Name))})
				return true
			}
		}
	}
	if b.VRRP.Preempt != other.VRRP.Preempt {
		doc.report.warn(at, problem{message: fmt.Sprintf("preempt differs from vrrp %q: the group preempts only if all members do", other.VRRP.Name)})
	}
	return b.VRRP.Preempt != other.VRRP.Preempt
}

// order compares the priorities of two nodes.
func order(b *vrrpBlock, x, y string) int {
	return cmp.Compare(b.Priorities.For(x), b.Priorities.For(y))
}
