package linger

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/vrrp"
)

// After a fault, the sockets stay for the time to recover and to win one election.
const (
	recoveryTime      = 3 * time.Second
	electionIntervals = 4
)

// cause is why this node is not master of a router. It decides what becomes of the connections.
type cause uint8

const (
	// unknown: this director process has not seen the node as master. It counts as a fault.
	unknown cause = iota
	// none: the node is master.
	none
	// planned: a healthy node has given way. Its connections linger, or are reset at once.
	planned
	// fault: the node may be master again soon. Its connections do not linger, and are reset if the address stays away.
	fault
)

// loss is how this node has lost the role of a router.
type loss struct {
	// cause is decided once, when the mastership ends. So a proxy that stops after a handover does not make it a fault.
	cause cause
	// resetAt is when the connections that do not linger are reset. It is zero until another node has the addresses.
	resetAt time.Time
}

// advance returns the next state of a router.
func (l loss) advance(v *node.View, router *config.VRRP, in Inputs) loss {
	role := v.Roles[router.Name]
	if role.State == vrrp.Master {
		return loss{cause: none}
	}
	adoptedHandover := l.cause == unknown && role.State == vrrp.Leaving
	if l.cause == none || adoptedHandover {
		l.cause = causeOf(v, router)
	}
	if role.Holds() {
		return loss{cause: l.cause}
	}
	if l.resetAt.IsZero() && !isElsewhere(router, role, in) {
		return l
	}

	var grace time.Duration
	if l.cause != planned && mayReturn(v, router) {
		grace = recoveryTime + electionIntervals*router.Interval
	}
	l.resetAt = desired.Earlier(l.resetAt, v.Now.Add(grace))
	return l
}

// isElsewhere reports whether another node has the addresses of a router that this node does not hold.
func isElsewhere(router *config.VRRP, role desired.Role, in Inputs) bool {
	follows := role.State == vrrp.Backup && role.Master.IsValid()
	if follows || role.Reason == vrrp.ReasonSuccessor {
		return true
	}
	announcedAt := in.Announced(router)
	return announcedAt.After(role.Since)
}

// mayReturn reports whether the end of a fault could make this node master again. It could not if an operator has
// moved the addresses, or if another node is the leader.
func mayReturn(v *node.View, router *config.VRRP) bool {
	byOperator := v.Stopping || v.Maintenance != nil || v.Roles[router.Name].Ceded
	return !byOperator && !v.Priorities[router.Name].Follows
}

// causeOf returns why a router has just ceased to be master. Routers that move together share their faults.
func causeOf(v *node.View, router *config.VRRP) cause {
	failed := func(name string) bool {
		role := v.Roles[name]
		return role.State != vrrp.Master && !givesWayInOrder(role.Reason)
	}
	trackerDown := v.Priorities[router.Name].Faulty // this includes the trackers of the group
	group := v.ByGroup[router.Group]
	if trackerDown || failed(router.Name) || slices.ContainsFunc(group, failed) {
		return fault
	}
	return planned
}

// givesWayInOrder reports whether a healthy master can lose its role for a reason. The speaker may report only the last
// of several transitions, so the end of a fault, such as ReasonLinkUp, also stands for the fault.
func givesWayInOrder(reason vrrp.Reason) bool {
	switch reason {
	case vrrp.ReasonHandover, vrrp.ReasonMaintenance, vrrp.ReasonShutdown, vrrp.ReasonRemoved:
		return true // an operator's command
	case vrrp.ReasonTracker:
		return true // an operator's file; any other tracker makes the priority faulty
	case vrrp.ReasonHigherPriority, vrrp.ReasonHigherAddress, vrrp.ReasonSeniority, vrrp.ReasonGroupYielded:
		return true // a better node has returned
	case vrrp.ReasonSuccessor, vrrp.ReasonHandoverTimeout, vrrp.ReasonResumed, vrrp.ReasonReplaced:
		return true // a later step of a handover
	}
	return false
}
