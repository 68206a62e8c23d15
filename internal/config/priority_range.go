package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/track"
)

// PriorityRange is the effect that the trackers of a virtual router can have on a node.
type PriorityRange struct {
	// Low and High bound the effective priority.
	Low  uint8 `json:"low"`
	High uint8 `json:"high"`
	// Healthy is the priority while all trackers are up and no tracked file contains a number.
	Healthy uint8 `json:"healthy"`
	// Out is true if the node can become ineligible.
	Out bool `json:"out"`
	// Worst lists the worst effect of each tracker: "out", or the change of the priority.
	Worst []TrackerEffect `json:"worst,omitempty"`
}

// TrackerEffect is the effect of one tracker.
type TrackerEffect struct {
	Tracker string `json:"tracker"`
	Effect  string `json:"effect"`
}

// PriorityRange returns the effect that the trackers of a virtual router can have on a node with a
// base priority.
func (c *Config) PriorityRange(v VRRP, base uint8) PriorityRange {
	low, high, healthy := int(base), int(base), int(base)
	s := PriorityRange{}
	for _, t := range c.Trackers(v) {
		f := t.Factor()
		s.Out = s.Out || f.Disables()
		low, high, healthy = low+f.Worst(), high+f.Best(), healthy+max(f.Weight, 0)
		effect := "out"
		switch {
		case f.Reads:
			effect = "-253..+254, or out"
		case f.Disables():
		case base == track.Owner:
			effect = "nothing"
		case f.Weight > 0:
			effect = fmt.Sprintf("%+d while up", f.Weight)
		default:
			effect = fmt.Sprintf("%+d", f.Weight)
		}
		s.Worst = append(s.Worst, TrackerEffect{Tracker: t.Name(), Effect: effect})
	}
	s.Low, s.High, s.Healthy = track.Clamp(base, low), track.Clamp(base, high), track.Clamp(base, healthy)
	if base == track.Owner {
		s.Low, s.High, s.Healthy = track.Owner, track.Owner, track.Owner
	}
	return s
}

// ineffective returns warnings about the tracker weights of v that can never have an effect.
func (c *Config) ineffective(v VRRP) (out []string) {
	if !slices.ContainsFunc(c.Trackers(v), func(t Tracker) bool { return t.Weight != 0 || t.Kind == TrackNumber }) {
		return nil
	}
	if !v.Preempt {
		out = append(out, "with preempt = false the weights of trackers have no effect: a master stays master at any priority")
	}
	nodes := only(c.Nodes(), func(name string) bool { return v.Priorities.For(name) != 0 })
	for _, name := range nodes {
		if v.Priorities.For(name) == track.Owner {
			out = append(out, "weights have no effect on the priority 255 of "+name)
		}
	}
	if len(nodes) < 2 || !v.Preempt {
		return out
	}
	// A backup of equal priority does not preempt (RFC 9568, section 6.4.2).
	of := func(node string) PriorityRange { return c.PriorityRange(v, v.Priorities.For(node)) }
	slices.SortStableFunc(nodes, func(a, b string) int { return cmp.Compare(of(b).Healthy, of(a).Healthy) })
	switch first, second := of(nodes[0]), of(nodes[1]); {
	case first.Healthy == track.Owner, c.notAboveFloor(v) != nil: // these have warnings of their own
	case !first.Out && first.Low >= second.Healthy:
		out = append(out, fmt.Sprintf("no tracker can move the addresses away from %s, whose priority is at least %d, while %s has %d: %s",
			nodes[0], first.Low, nodes[1], second.Healthy, "use larger weights, or none"))
	}
	return out
}

// notAboveFloor returns the nodes whose priority is at most track.Floor, if weights would lower another node below that.
// They cannot, so such a node does not take over. An empty name stands for a number that is the priority of this file.
func (c *Config) notAboveFloor(v VRRP) (nodes []string) {
	worst := 0
	for _, t := range c.Trackers(v) {
		worst += t.Factor().Worst()
	}
	named := v.Priorities.Nodes()
	if len(named) == 0 {
		named = []string{""}
	}
	for _, node := range named {
		sinks := func(other string) bool {
			base := int(v.Priorities.For(other))
			return other != node && base > track.LastResort && base != track.Owner && base+worst < track.Floor
		}
		// If the file names no other node, that node has a file of its own, probably with the same trackers.
		if c.PriorityRange(v, v.Priorities.For(node)).Healthy <= track.Floor && (slices.ContainsFunc(named, sinks) || len(named) == 1 && worst < 0) {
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
		for _, node := range doc.config.notAboveFloor(b.VRRP) {
			doc.report.warn(at(node), problem{
				message: "weights lower the other node only to 2, so a node with this priority does not take over from it", legal: "3 or more",
			})
		}
	}
	// With a shared table, all nodes know that the 1 was configured.
	if named := b.Priorities.Nodes(); len(named) < 2 && b.Priorities.Lowest() == track.LastResort {
		doc.report.warn(at(strings.Join(named, "")), problem{
			message: "1 marks a last resort: a node with a different file takes over from this one at once, also with preempt = false or preempt_delay",
			legal:   "3 or more, or the same table on all nodes",
		})
	}
}

// warnIneffective warns of trackers that can have no effect.
func (doc *document) warnIneffective(b *vrrpBlock) {
	at := b.place
	if len(b.track) > 0 {
		at = b.track[0].head
	}
	for _, message := range doc.config.ineffective(b.VRRP) {
		doc.report.warn(at, problem{message: message})
	}
}
