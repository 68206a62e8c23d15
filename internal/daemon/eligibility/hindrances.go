package eligibility

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// Hindrances lists all that hinders a node from taking a virtual router over and serving its clients, the most basic
// cause first. It is empty if nothing does. Package hindrance has the two classes, ineligibility and lack.
type Hindrances []hindrance.Hindrance

// Has reports whether there is a hindrance of one of the given kinds.
func (h Hindrances) Has(kinds ...hindrance.Kind) bool {
	return slices.ContainsFunc(h, func(h hindrance.Hindrance) bool { return h.Is(kinds...) })
}

// Tolerating returns the list without the hindrances of the given kinds.
func (h Hindrances) Tolerating(kinds ...hindrance.Kind) Hindrances {
	return slicesx.Filter(h, func(h hindrance.Hindrance) bool { return !h.Is(kinds...) })
}

// Ineligible returns the hindrances that keep the node out of the election. It tolerates the lacks.
func (h Hindrances) Ineligible() Hindrances {
	return slicesx.Filter(h, hindrance.Hindrance.MakesIneligible)
}

// Lacks returns the hindrances that make clients fail while the node is master.
func (h Hindrances) Lacks() Hindrances { return slicesx.Filter(h, hindrance.Hindrance.IsLack) }

// Beyond returns the lacks that another list does not have as well, each with only the subjects that differ. A lack
// without subjects cannot be compared, and counts only if the other node has no lack apart from its pools.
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

// concerns reports whether a hindrance has the given subject.
func (h Hindrances) concerns(subject string) bool {
	return slices.ContainsFunc(h, func(h hindrance.Hindrance) bool {
		return h.Subjects.Has(subject)
	})
}

// Hindrances returns what hinders one node of a router. Every decision about a successor begins here.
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
	add(n.Maintenance, hindrance.Of(hindrance.Maintenance))
	add(n.Stopped && !n.Maintenance, hindrance.Of(hindrance.Stopped))
	if f.Silent(n) {
		return append(all, hindrance.Of(hindrance.Silent))
	}

	replica := member.Ineligible.Is(hindrance.NotLeader)
	ofRouter := func(service string) bool { return slices.Contains(r.Services, service) }
	unserved := slicesx.Filter(n.Unserved, ofRouter)
	unchecked := slicesx.Filter(n.Unchecked, ofRouter)
	master, _ := r.Master()
	// A port that is closed on both nodes does not count against this one.
	closed := slicesx.Filter(r.ClientPorts(member.ClosedPorts), master.OpenPorts.Has)
	takesPart := member.Master || member.CanTakeOver // in the election
	absenceExplained := member.Truncated || member.Ineligible.MakesIneligible()
	claimsToLead := member.Leader && !member.Master && !replica

	add(!member.SilentSince.IsZero(), hindrance.Of(hindrance.Vanished))
	add(member.Lack.Exists(), member.Lack)
	add(member.MissingAddress.Exists(), member.MissingAddress)
	add(member.Ineligible.Exists() && !replica, member.Ineligible)
	add(member.Truncated, hindrance.Of(hindrance.Truncated))
	add(!takesPart && !absenceExplained, hindrance.Of(hindrance.Absent))
	add(len(unserved) > 0, hindrance.Of(hindrance.Pools, unserved...))
	add(len(closed) > 0, hindrance.Of(hindrance.Firewall, closed...))
	add(len(unchecked) > 0, hindrance.Of(hindrance.Unchecked, unchecked...))
	add(n.OtherConfig, hindrance.Of(hindrance.OtherConfig))
	add(replica, member.Ineligible)
	add(claimsToLead, hindrance.Of(hindrance.ClaimsToLead))
	return all
}

// Reported returns the hindrances of a backup as far as its report of one router shows them. It is for code that runs
// after each message, for which Facts would cost too much.
func Reported(r peermsg.Router) Hindrances {
	reported := []hindrance.Hindrance{r.Lack, r.Ineligible}
	h := Hindrances(slicesx.Filter(reported, hindrance.Hindrance.Exists))
	isBackup := r.State == vrrpstate.Backup
	absenceExplained := r.Ineligible.MakesIneligible()
	if !isBackup && !absenceExplained {
		h = append(h, hindrance.Of(hindrance.Absent))
	}
	return h
}

// Objections returns why a planned step must not move a router from one node to another: the successor would not take
// over, or its clients might be worse off. It tolerates what both nodes lack. It also tolerates what is unknown, as
// only an attempt can show it.
func (f Facts) Objections(r Router, from, to Member) Hindrances {
	h := f.Hindrances(r, to)
	if h.Has(hindrance.Unheard, hindrance.Silent) {
		return nil
	}
	var all Hindrances
	if !to.Master {
		all = h.Ineligible().Tolerating(hindrance.Truncated)
	}
	// The former master would take the router back at once from a successor that is only the last resort.
	if to.Ineligible.Is(hindrance.LastResort) && from.Priority != vrrp.LastResort {
		all = append(all, to.Ineligible)
	}
	return slices.Concat(all, f.Losses(r, from, to), f.Risks(r, from, to))
}

// Losses returns what clients would lose if a router moved from one node to another.
func (f Facts) Losses(r Router, from, to Member) Hindrances {
	after := f.Hindrances(r, to)
	before := append(f.Hindrances(r, from), from.DownServers)
	losses := after.Beyond(f.apartFromPanic(before, after))
	if to.Trackers == peermsg.Unsure && from.Trackers == peermsg.Passing && !f.knownToFail(r, from, to) {
		losses = append(losses, hindrance.Of(hindrance.NoResult))
	}
	return losses
}

// knownToFail reports whether a master has an outage, or lacks something that its successor has. A doubt about the
// successor is better than that.
func (f Facts) knownToFail(r Router, master, successor Member) bool {
	own := append(f.Hindrances(r, master), master.DownServers)
	return master.Outage != "" || len(own.Beyond(f.Hindrances(r, successor))) > 0
}

// apartFromPanic removes from the hindrances of a master the pools that its successor has not checked yet, if they may
// be in a panic. The master then still forwards clients, but the successor would have no server for them.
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

// LossesOfTaking returns what clients would lose if a node replaced the masters of some blocks.
func (f Facts) LossesOfTaking(blocks []string, node string) (all Hindrances) {
	for _, block := range blocks {
		r := f.Router(block)
		if master, served := r.Master(); served {
			all = append(all, f.Losses(r, master, r.At(node))...)
		}
	}
	return all
}
