package pair

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// Standing lists all that hinders a node from taking a virtual router over and serving its clients, the most basic
// cause first. It is empty if nothing does. A hindrance that keeps the node out of the election is called a bar. One
// that makes clients fail while the node is master is called a harm.
type Standing []hindrance.Hindrance

// Has reports whether there is a hindrance of one of the given kinds.
func (s Standing) Has(kinds ...hindrance.Kind) bool {
	return slices.ContainsFunc(s, func(h hindrance.Hindrance) bool { return h.Is(kinds...) })
}

// Tolerating returns the standing without the hindrances of the given kinds.
func (s Standing) Tolerating(kinds ...hindrance.Kind) Standing {
	return slicesx.Filter(s, func(h hindrance.Hindrance) bool { return !h.Is(kinds...) })
}

// Bars returns the hindrances that keep the node out of the election. It tolerates all that only harms clients.
func (s Standing) Bars() Standing { return slicesx.Filter(s, hindrance.Hindrance.Bars) }

// Harms returns the hindrances that make clients fail while the node is master.
func (s Standing) Harms() Standing { return slicesx.Filter(s, hindrance.Hindrance.Harms) }

// Beyond returns the harms that another standing does not have as well, each with only the subjects that differ. A harm
// without subjects cannot be compared, and counts only if the other node has no harm apart from its pools.
func (s Standing) Beyond(other Standing) Standing {
	other = other.Harms()
	apartFromPools := other.Tolerating(hindrance.Pools, hindrance.Unchecked)
	otherHasOnlyPools := len(apartFromPools) == 0
	var more Standing
	for _, h := range s.Harms() {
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
func (s Standing) concerns(subject string) bool {
	return slices.ContainsFunc(s, func(h hindrance.Hindrance) bool {
		return h.Subjects.Has(subject)
	})
}

// Standing returns what hinders one node of a router. Every decision about a successor begins here.
func (f Facts) Standing(r Router, on On) Standing {
	n, known := f.Node(on.Node)
	neverHeard := !n.Here && n.Heard.IsZero()
	if !known || neverHeard {
		return Standing{hindrance.Of(hindrance.Unheard)}
	}
	var s Standing
	add := func(applies bool, h hindrance.Hindrance) {
		if applies {
			s = append(s, h)
		}
	}
	add(n.Maintenance, hindrance.Of(hindrance.Maintenance))
	add(n.Stopped && !n.Maintenance, hindrance.Of(hindrance.Stopped))
	if f.Silent(n) {
		return append(s, hindrance.Of(hindrance.Silent))
	}

	replica := on.Bar.Is(hindrance.NotLeader)
	ofRouter := func(service string) bool { return slices.Contains(r.Services, service) }
	unserved := slicesx.Filter(n.Unserved, ofRouter)
	unchecked := slicesx.Filter(n.Unchecked, ofRouter)
	master, _ := r.Master()
	closed := slicesx.Filter(on.Closed.All(), master.Open.Has) // what both nodes lack proves nothing
	takesPart := on.Master || on.Can                           // in the election
	absenceExplained := on.Untold || on.Bar.Bars()
	claimsToLead := on.Leader && !on.Master && !replica

	add(!on.Silent.IsZero(), hindrance.Of(hindrance.Vanished))
	add(on.Lack.Exists(), on.Lack)
	add(on.Gap.Exists(), on.Gap)
	add(on.Bar.Exists() && !replica, on.Bar)
	add(on.Untold, hindrance.Of(hindrance.Untold))
	add(!takesPart && !absenceExplained, hindrance.Of(hindrance.Absent))
	add(len(unserved) > 0, hindrance.Of(hindrance.Pools, unserved...))
	add(len(closed) > 0, hindrance.Of(hindrance.Firewall, closed...))
	add(len(unchecked) > 0, hindrance.Of(hindrance.Unchecked, unchecked...))
	add(n.OtherConfig, hindrance.Of(hindrance.OtherConfig))
	add(replica, on.Bar)
	add(claimsToLead, hindrance.Of(hindrance.ClaimsToLead))
	return s
}

// Reported returns the standing of a backup as far as its report of one router shows it. It is for code that runs after
// each message, for which Facts would cost too much.
func Reported(r peer.Router) Standing {
	reported := []hindrance.Hindrance{r.Lack, r.Bar}
	s := Standing(slicesx.Filter(reported, hindrance.Hindrance.Exists))
	isBackup := r.State == vrrp.Backup.String()
	absenceExplained := r.Bar.Bars()
	if !isBackup && !absenceExplained {
		s = append(s, hindrance.Of(hindrance.Absent))
	}
	return s
}

// Objections returns why a planned step must not move a router from one node to another: the successor would not take
// over, or its clients would be worse off. It tolerates what both nodes lack. It also tolerates what is unknown, as
// only an attempt can show it.
func (f Facts) Objections(r Router, from, to On) Standing {
	s := f.Standing(r, to)
	if s.Has(hindrance.Unheard, hindrance.Silent) {
		return nil
	}
	var all Standing
	if !to.Master {
		all = s.Bars().Tolerating(hindrance.Untold)
	}
	// The former master would take the router back at once from a successor that is only the last resort.
	if to.Bar.Is(hindrance.LastResort) && from.Priority != vrrp.LastResort {
		all = append(all, to.Bar)
	}
	return append(all, f.Losses(r, from, to)...)
}

// Losses returns what clients would lose if a router moved from one node to another.
func (f Facts) Losses(r Router, from, to On) Standing {
	after := f.Standing(r, to)
	before := append(f.Standing(r, from), from.Servers)
	return after.Beyond(before)
}
