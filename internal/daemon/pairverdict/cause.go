package pairverdict

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/hindrance"
)

// Cause is why a verdict is not OK. Code decides by it, never by the text. It is zero for PairOK.
type Cause struct {
	Name api.Cause
	Node string // where to look first
	// Hindrance is what keeps that node from serving. It is zero if the cause is something else, such as a second master.
	Hindrance hindrance.Hindrance
}

// causeOf returns a hindrance of a node as a cause.
func (f facts) causeOf(h hindrance.Hindrance, node string) Cause {
	c := Cause{Name: causeName(h), Node: node, Hindrance: h}
	lacksAddressOrRouter := h.Is(hindrance.Address) || h == hindrance.Of(hindrance.Absent)
	differs := func(n eligibility.Node) bool { return n.OtherConfig && f.heardLately(n) }
	if lacksAddressOrRouter && slices.ContainsFunc(f.Nodes, differs) {
		c.Name = api.CauseConfiguration
	}
	return c
}

// causeName reduces the many kinds of hindrances to the few words that programs can rely on.
func causeName(h hindrance.Hindrance) api.Cause {
	switch h.Kind {
	case hindrance.Maintenance:
		return api.CauseMaintenance
	case hindrance.Stopped:
		return api.CauseStopped
	case hindrance.Starting, hindrance.Outdated, hindrance.Unchecked:
		return api.CauseStarting
	case hindrance.Unheard, hindrance.Silent, hindrance.Vanished:
		return api.CauseSilent
	case hindrance.Tracker, hindrance.TrackerDown, hindrance.ServerDown, hindrance.ServerNeverUp, hindrance.NoResult:
		return api.CauseTracker
	case hindrance.LastResort:
		if h.Subjects.First() != "" {
			return api.CauseTracker
		}
	case hindrance.NotLeader, hindrance.ClaimsToLead:
		return api.CauseLeader
	case hindrance.Pools:
		return api.CauseRealServers
	case hindrance.UnitFailed, hindrance.UnitStopped, hindrance.UnitElsewhere, hindrance.FailedBefore:
		return api.CauseResource
	case hindrance.Absent:
		return api.CauseNetwork
	case hindrance.Firewall:
		return api.CauseFirewall
	case hindrance.OtherConfig, hindrance.Removed, hindrance.Truncated:
		return api.CauseConfiguration
	}
	return api.CauseHost // also for the kinds of a newer release
}

// gravity orders the causes of one state, so that planned work never hides a fault.
func (c Cause) gravity() int {
	switch {
	case c.Name == "":
		return 0
	case c.Hindrance.Is(hindrance.NotLeader): // normal for a replica
		return 1
	case c.Name == api.CauseMaintenance:
		return 2
	case c.Name == api.CauseStopped, c.Name == api.CauseStarting:
		return 3
	}
	return 4
}

// graver returns the cause that matters more, or the first of two equal ones.
func graver(first, second Cause) Cause {
	if second.gravity() > first.gravity() {
		return second
	}
	return first
}

// dropsAdverts reports whether the cause is a firewall that drops adverts, and not one that stops clients.
func (c Cause) dropsAdverts() bool { return c.Name == api.CauseFirewall && !c.Hindrance.Exists() }

// MayBeFirewall reports whether a firewall that drops adverts or messages is a likely explanation.
func (c Cause) MayBeFirewall() bool {
	return c.dropsAdverts() || c.Name == api.CauseSplitBrain || c.Hindrance.Is(hindrance.Unheard)
}

// IsServerDown reports whether the cause is the server that a tracker of a node checks.
func (c Cause) IsServerDown(node, tracker string) bool {
	return c.Node == node && c.Hindrance.Is(hindrance.ServerDown) && c.Hindrance.Subjects.Has(tracker)
}
