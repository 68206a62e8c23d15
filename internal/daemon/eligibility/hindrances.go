package eligibility

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// Hindrances lists everything that keeps one node from taking over a virtual router and serving its clients, with the
// most fundamental cause first. It's empty if nothing does. See package hindrance for the kinds.
type Hindrances []hindrance.Hindrance

// Has reports whether there is a hindrance of one of the given kinds.
func (h Hindrances) Has(kinds ...hindrance.Kind) bool {
	return slices.ContainsFunc(h, func(h hindrance.Hindrance) bool { return h.Is(kinds...) })
}

// Tolerating returns the list without the hindrances of the given kinds.
func (h Hindrances) Tolerating(kinds ...hindrance.Kind) Hindrances {
	return slicesx.Filter(h, func(h hindrance.Hindrance) bool { return !h.Is(kinds...) })
}

// Ineligible returns only the hindrances that keep the node out of the election, or leave it unknown whether it takes
// part.
func (h Hindrances) Ineligible() Hindrances {
	return slicesx.Filter(h, hindrance.Hindrance.MakesIneligible)
}

// Lacks returns the hindrances that make clients fail while the node is master.
func (h Hindrances) Lacks() Hindrances { return slicesx.Filter(h, hindrance.Hindrance.IsLack) }

// Beyond returns the lacks (problems that would make clients fail) that h has and other doesn't, each reduced to the
// subjects that other doesn't mention. A lack without subjects can't be compared that way, so it only counts if other
// has no lacks apart from hindrance.Pools and hindrance.Unchecked.
func (h Hindrances) Beyond(other Hindrances) Hindrances {
	other = other.Lacks()
	apartFromPools := other.Tolerating(hindrance.Pools, hindrance.Unchecked)
	otherHasOnlyPools := len(apartFromPools) == 0
	var more Hindrances
	for _, h := range h.Lacks() {
		subjects := h.Subjects.All()
		differing := slicesx.Filter(subjects, func(name string) bool {
			return !other.concerns(name)
		})
		h.Subjects = hindrance.NamesOf(differing...)
		countsWithoutSubjects := len(subjects) == 0 && otherHasOnlyPools
		if len(differing) > 0 || countsWithoutSubjects {
			more = append(more, h)
		}
	}
	return more
}

// concerns reports whether any hindrance in the list has the given subject.
func (h Hindrances) concerns(subject string) bool {
	return slices.ContainsFunc(h, func(h hindrance.Hindrance) bool {
		return h.Subjects.Has(subject)
	})
}

// Hindrances returns everything that keeps the node in member from taking over r and serving its clients. Every
// decision about which node should take over starts here. For a node that's silent or was never heard, the list only
// covers the node as a whole, because its state for the router is unknown.
func (f Facts) Hindrances(r Router, member Member) Hindrances {
	n, known := f.Node(member.Node)
	neverHeard := !n.Here && n.LastMessage.IsZero()
	if !known || neverHeard {
		return Hindrances{hindrance.Of(hindrance.Unheard)}
	}
	var all Hindrances
	add := func(applies bool, h hindrance.Hindrance) {
		if applies {
			all = append(all, h)
		}
	}
	addOf := func(kind hindrance.Kind, subjects []string) { add(len(subjects) > 0, hindrance.Of(kind, subjects...)) }
	add(n.Maintenance, hindrance.Of(hindrance.Maintenance))
	add(n.Stopped && !n.Maintenance, hindrance.Of(hindrance.Stopped))
	if f.Silent(n) {
		return append(all, hindrance.Of(hindrance.Silent))
	}

	replica := member.Ineligible.Is(hindrance.NotLeader)
	ofRouter := func(service string) bool { return slices.Contains(r.Services, service) }
	unserved := slicesx.Filter(n.Unserved, ofRouter)
	unchecked := slicesx.Filter(n.Unchecked, ofRouter)
	takesPart := member.Master || member.CanTakeOver // in the election
	absenceExplained := member.Truncated || member.Ineligible.MakesIneligible()
	claimsToLead := member.Leader && !member.Master && !replica

	add(!member.SilentSince.IsZero(), hindrance.Of(hindrance.Vanished))
	add(member.Lack.Exists(), member.Lack)
	add(member.MissingAddress.Exists(), member.MissingAddress)
	add(member.Ineligible.Exists() && !replica, member.Ineligible)
	add(member.Truncated, hindrance.Of(hindrance.Truncated))
	add(!takesPart && !absenceExplained, hindrance.Of(hindrance.Absent))
	addOf(hindrance.Pools, unserved)
	addOf(hindrance.Firewall, r.closedPorts(member))
	addOf(hindrance.NotListening, r.UnservedPorts(member))
	addOf(hindrance.Hangs, member.HungPorts.All())
	addOf(hindrance.NoRoute, r.lostRoutes(member))
	addOf(hindrance.NoCarrier, f.cutOff(n))
	addOf(hindrance.Unchecked, unchecked)
	add(n.OtherConfig, hindrance.Of(hindrance.OtherConfig))
	add(replica, member.Ineligible)
	add(claimsToLead, hindrance.Of(hindrance.ClaimsToLead))
	return all
}

// Objections returns the reasons why a planned step, such as haldir failover, must not move a router from one node to
// another: either the successor wouldn't take over, or clients might be worse off there. A problem that both nodes
// share isn't an objection. Neither is a successor whose state is unknown, because only trying can show whether it
// takes over. A successor that's too old is an objection, because its messages might hide a lack.
func (f Facts) Objections(r Router, from, to Member) Hindrances {
	h := f.Hindrances(r, to)
	if h.Has(hindrance.Unheard, hindrance.Silent) {
		return nil
	}
	var all Hindrances
	if !to.Master {
		all = h.Ineligible().Tolerating(hindrance.Truncated)
	}
	// The old master would immediately take the router back from a successor with priority 1.
	if to.Ineligible.Is(hindrance.LastResort) && from.Priority != vrrp.LastResort {
		all = append(all, to.Ineligible)
	}
	all = slices.Concat(all, f.Losses(r, from, to), f.Risks(r, from, to), f.WorseAnswers(r, from, to))
	if n, _ := f.Node(to.Node); n.TooOld {
		all = append(all, tooOld)
	}
	return all
}

// Losses returns what clients would lose if a router moved from one node to another. These are the lacks that only the
// successor has, plus hindrance.NoResult if one of its trackers has no result while the current node works.
func (f Facts) Losses(r Router, from, to Member) Hindrances {
	after := f.Hindrances(r, to)
	before := append(f.Hindrances(r, from), from.DownServers)
	losses := after.Beyond(f.apartFromPanic(before, after))
	if to.Trackers == peermsg.Unsure && from.Trackers == peermsg.Passing && !f.FailsClients(r, from, to) {
		losses = append(losses, hindrance.Of(hindrance.NoResult))
	}
	return losses
}

// FailsClients reports whether clients are already failing on a router's master in a way that they wouldn't on another
// node: it has an outage, or lacks something that the other node has, apart from the tolerated kinds. A successor that
// only might have a problem is then the better choice.
func (f Facts) FailsClients(r Router, master, other Member, tolerated ...hindrance.Kind) bool {
	own := append(f.Hindrances(r, master), master.DownServers).Tolerating(tolerated...)
	return master.Outage != "" || len(own.Beyond(f.Hindrances(r, other))) > 0
}

// ServesNothing reports whether the masters of f.Routers have too few real servers for every one of their services.
func (f Facts) ServesNothing() bool {
	var services, unserved int
	for _, r := range f.Routers {
		master, _ := r.Master()
		pools, _ := slicesx.Find(f.Hindrances(r, master), func(h hindrance.Hindrance) bool { return h.Is(hindrance.Pools) })
		services += len(r.Services)
		unserved += len(pools.Subjects.All())
	}
	return unserved > 0 && unserved == services
}

// apartFromPanic returns the master's hindrances, minus each service in hindrance.Pools that has a panic threshold and
// that the successor hasn't checked yet. That keeps the two nodes from looking equally bad: in a panic the master still
// forwards clients to its failed real servers, whereas the successor would have no server for them.
func (f Facts) apartFromPanic(master, successor Hindrances) Hindrances {
	unchecked, _ := slicesx.Find(successor, func(h hindrance.Hindrance) bool { return h.Is(hindrance.Unchecked) })
	counts := func(name string) bool { return !unchecked.Subjects.Has(name) || !slices.Contains(f.WithPanic, name) }
	return slicesx.Map(master, func(h hindrance.Hindrance) hindrance.Hindrance {
		if h.Is(hindrance.Pools) {
			h.Subjects = hindrance.NamesOf(slicesx.Filter(h.Subjects.All(), counts)...)
		}
		return h
	})
}

// LossesOfTaking returns what clients would lose if the named node replaced the masters of the given [[vrrp]] blocks.
// Blocks without a master are skipped.
func (f Facts) LossesOfTaking(blocks []string, node string) (all Hindrances) {
	for _, block := range blocks {
		r := f.Router(block)
		if master, served := r.Master(); served {
			all = append(all, f.Losses(r, master, r.At(node))...)
		}
	}
	return all
}
