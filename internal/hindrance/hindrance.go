// Package hindrance names what keeps a node from taking a virtual router over, or from serving its clients. Programs
// decide by the kind and the subjects of a hindrance. Its text is only for people.
//
// There are two classes, and no hindrance is in both. One makes a node ineligible: the node cannot become master. The
// other is a lack: the node can become master, but its clients would fail. A few kinds are in neither class, and only
// make the node a worse choice.
package hindrance

import (
	"cmp"
	"slices"
	"strings"
)

// Kind is the class of a hindrance. The kinds that a node reports of itself are part of the messages between nodes.
type Kind string

// A node reports one of these kinds if it stays out of the election, or gives way to every other node.
const (
	Stopped     Kind = "stopped"     // haldir has handed over to stop
	Maintenance Kind = "maintenance" // an operator keeps the node out
	Starting    Kind = "starting"    // the subjects are the trackers without a first result
	NotLeader   Kind = "not-leader"  // a healthy replica, which takes over when it becomes the leader
	Tracker     Kind = "tracker"     // the subjects are the trackers that keep the node out
	LastResort  Kind = "last-resort" // the subjects are the trackers that cause it, if any do
	Removed     Kind = "removed"     // a reload has removed the router
	Absent      Kind = "absent"      // any other cause, such as a link that is down
)

// A node reports one of these kinds if it lacks something that its clients need.
const (
	Host          Kind = "host"            // the subject is an interface, an address, a service or a part of the kernel
	ServerDown    Kind = "server-down"     // the subjects are the trackers of servers on the node itself
	ServerNeverUp Kind = "server-never-up" // the same, if none of these trackers has ever been up
	UnitFailed    Kind = "unit-failed"     // the subject is the unit
	UnitStopped   Kind = "unit-stopped"    // the subject is a unit that an operator has stopped
	UnitElsewhere Kind = "unit-elsewhere"  // the subject is the node on which a unit has not stopped, if it is known
	FailedBefore  Kind = "failed-before"   // the last attempt to get a resource failed; the subject is the unit, if any
)

// These kinds follow from a comparison of the nodes.
const (
	Unheard      Kind = "unheard"       // no message of the node has arrived
	Silent       Kind = "silent"        // its messages have ended
	Vanished     Kind = "vanished"      // it was master, and its adverts have ended
	Outdated     Kind = "outdated"      // its last message still claims the role that another node has now
	Truncated    Kind = "untold"        // its messages have no room for the router
	Address      Kind = "address"       // the subject is a virtual address that it does not hold, or would not
	Pools        Kind = "pools"         // the subjects are the services of which it reaches too few real servers
	Unchecked    Kind = "unchecked"     // the subjects are the services whose real servers it has yet to check
	Firewall     Kind = "firewall"      // the subjects are the ports that are closed on it, and open on the master
	NoResult     Kind = "no-result"     // one of its trackers has long had no result, and those of the master pass
	TrackerDown  Kind = "tracker-down"  // the subjects are its trackers that fail, if it reports their names
	OtherConfig  Kind = "other-config"  // its configuration differs from that of this node
	ClaimsToLead Kind = "claims-leader" // its leader tracker is up, although another node is master
)

// Hindrance is one cause. The zero value means that there is none.
type Hindrance struct {
	Kind     Kind  `json:"kind"`
	Subjects Names `json:"of,omitzero"` // the things that it concerns; the comment of each kind says which
	// Detail describes the cause for people, where the kind and the subjects are not enough.
	Detail string `json:"-"`
}

// Of returns a hindrance without a detail.
func Of(kind Kind, subjects ...string) Hindrance {
	return Hindrance{Kind: kind, Subjects: NamesOf(subjects...)}
}

// Described returns the hindrance with a detail.
func (h Hindrance) Described(detail string) Hindrance {
	h.Detail = detail
	return h
}

// Exists reports whether h is a hindrance, and not the zero value.
func (h Hindrance) Exists() bool { return h.Kind != "" }

// Is reports whether the hindrance has one of the given kinds.
func (h Hindrance) Is(kinds ...Kind) bool { return slices.Contains(kinds, h.Kind) }

// MakesIneligible reports whether the hindrance keeps the node out of the election, or leaves it unknown whether the
// node takes part. A node with any other hindrance can become master, although its clients may then be served badly.
func (h Hindrance) MakesIneligible() bool {
	return h.Is(Stopped, Maintenance, Starting, NotLeader, Tracker, Removed, Absent,
		Unheard, Silent, Vanished, Outdated, Truncated)
}

// IsLack reports whether clients fail, or might, while a node with the hindrance is master.
func (h Hindrance) IsLack() bool {
	return h.Is(Host, ServerDown, ServerNeverUp, UnitFailed, UnitStopped, UnitElsewhere, FailedBefore,
		Address, Pools, Unchecked, Firewall, NoResult, TrackerDown)
}

// String describes the hindrance for people, without the name of its node. It is empty for the zero value.
func (h Hindrance) String() string {
	names := h.Subjects.All()
	switch h.Kind {
	case Stopped:
		return "haldir is stopped"
	case NotLeader:
		return "not the leader"
	case Starting:
		if len(names) == 0 {
			return "tracker not checked"
		}
		return strings.Join(names, " not checked yet, ") + " not checked yet"
	case Firewall:
		return "the firewall closes " + strings.Join(names, " and ")
	case NoResult:
		return "a tracker has no result"
	case ServerDown, TrackerDown:
		if len(names) == 0 {
			return "a tracker is down"
		}
		return withPredicate(names, "is down", "are down")
	case ServerNeverUp:
		return withPredicate(names, "was never up", "were never up")
	}
	return cmp.Or(h.Detail, string(h.Kind))
}

// withPredicate returns the names, followed by the singular or plural predicate that fits them.
func withPredicate(names []string, singular, plural string) string {
	if len(names) == 1 {
		return names[0] + " " + singular
	}
	return strings.Join(names, " and ") + " " + plural
}
