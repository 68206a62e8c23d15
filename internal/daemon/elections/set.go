// Package elections connects package policy, which decides whether this node replaces a running master, to the
// director's loop. It gathers the policy's inputs for each of this node's virtual routers and keeps the resulting
// decisions. The rules themselves are all in package policy, and docs/decisions/moves.md explains them.
//
// The director passes in the master's adverts with [Set.HearAdvert], the other nodes' status messages with [Set.Hear],
// and the trackers' check results with [Set.WatchTrackers]. [Set.Advance] then builds a policy.Situation for each
// router and stores the answer in Set.Decisions. If the answer depends on how the nodes compare, Advance gets that
// comparison from package eligibility and asks again. It doesn't do so up front, because comparing is expensive.
//
// To find out why this node isn't replacing a master, look at the Reason in the router's decision.
//
// In this package, a "successor" is another node that could take over from this one, and a "target" is the ID of a
// tracker's check. A tracker is "patient" while its timeout is raised after a load spike; see policy.Tracker.
package elections

import (
	"maps"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/vrrp"
)

// Set holds the policy's current decision for each of this node's virtual routers, along with the inputs that have to
// be remembered between decisions.
type Set struct {
	// Decisions has an entry for each virtual router that this node runs (View.Own), keyed by name. Callers must not
	// modify it.
	Decisions map[string]policy.Decision

	// Trackers is the result of the last call of WatchTrackers.
	Trackers Trackers

	masters    masters
	faulty     map[string]bool // see Inspect; by block name
	takingBack []string        // the routers with the order policy.TakeBack
	due        time.Time       // see Next
}

// Units tells Advance about the systemd units and cloud addresses that only a virtual router's master may have.
type Units interface {
	// RunElsewhere reports whether the router's units are running on another node, or might be.
	RunElsewhere(router string) bool
	// KeepsRole reports whether this node, a master that has become ineligible, must keep its role until the router's
	// units have stopped.
	KeepsRole(v nodeview.View, router string) bool
	// Trouble returns policy.Node.LacksResources and policy.Node.Wanted for a router that this node is master of.
	Trouble(v nodeview.View, router string) (lacks, wanted bool)
}

// New returns an empty Set. It has no decisions until the first call of Advance.
func New() *Set {
	return &Set{
		Decisions: make(map[string]policy.Decision),
		masters:   masters{advertised: make(map[string]vrrp.MasterPriority)},
	}
}

// Next returns when Advance has to be called next. Zero means that it's only needed once this node's state changes.
func (e *Set) Next() time.Time { return e.due }

// TakeBack orders this node to become master of the named routers without delay, as for haldir failback. Each call
// replaces the previous order, so nil cancels it.
func (e *Set) TakeBack(routers []string, now time.Time) {
	e.takingBack = routers
	e.due = now
}

// TakesBack reports whether an order from TakeBack is in effect.
func (e *Set) TakesBack() bool { return len(e.takingBack) > 0 }

// Hear reads the other nodes' status messages from v, and makes Advance due if one is new or a node has gone silent.
// Call it after each message.
func (e *Set) Hear(v nodeview.View) {
	if news := e.masters.read(v); news {
		e.due = v.Now
	}
}

// Inspect notes the blocks for which this node has a fault that might make it hand over, so that Advance only has to
// compare the nodes for those. Call it whenever the facts may have changed.
func (e *Set) Inspect(f eligibility.Facts, node string) {
	e.faulty = nil
	for _, r := range f.Routers {
		if len(f.Hindrances(r, r.At(node)).Handovers()) > 0 {
			put(&e.faulty, r.Name, true)
			e.due = f.Now
		}
	}
}

// HearAdvert records the priority that this backup heard in its master's advert, and makes Advance due.
func (e *Set) HearAdvert(p vrrp.MasterPriority, now time.Time) {
	e.masters.advertised[p.Router] = p
	e.due = now
}

// Advance asks the policy for a new decision about each of this node's virtual routers, and drops the decisions about
// routers that it no longer runs. It calls facts at most once, and only if a decision depends on comparing the nodes.
func (e *Set) Advance(v nodeview.View, units Units, facts func() eligibility.Facts) {
	e.masters.read(v)
	e.due = time.Time{}
	failsBack := func(p peermsg.Peer) bool { return p.FailingBack && !p.Silent(v.Now) }
	otherTakesBack := slices.ContainsFunc(v.Peers, failsBack)
	comparer := comparer{view: &v, compute: facts}

	for i := range v.Own {
		name := v.Own[i].Name
		s := v.Situation(name)
		s.Memory = e.Decisions[name].Memory
		s.Node.StopsUnits = s.Node.Ineligible != "" && units.KeepsRole(v, name)
		if s.Node.State == vrrp.Master {
			s.Node.MayBeOutclassed = e.faulty[config.Block(name)] || s.Node.Unsure || v.Priorities[name].LastResort
			s.Node.LacksResources, s.Node.Wanted = units.Trouble(v, name)
			s.Node.StandsIn, s.Node.PausedIsBack = standsIn(v, name)
		}
		s.Master = e.masters.of(name, s.Node.Since)
		s.Master.RunsUnits = units.RunElsewhere(name)
		switch {
		case slices.Contains(e.takingBack, name):
			s.Order = policy.TakeBack
		case otherTakesBack && s.Node.State == vrrp.Master:
			s.Order = policy.GiveBack
		}
		// Decide without the expensive comparison first. Both calls start from the same memory, so the first one leaves
		// no trace if it's repeated.
		d := policy.Decide(s)
		if d.Compares {
			s.Comparison = comparer.compare(name)
			d = policy.Decide(s)
		}
		e.Decisions[name] = d
		if d.Action == policy.Wait {
			e.due = timex.Earlier(e.due, d.At())
		} else if d.Memory.GiveWayAt.After(v.Now) {
			e.due = timex.Earlier(e.due, d.Memory.GiveWayAt)
		}
	}
	if len(e.Decisions) > len(v.Own) {
		maps.DeleteFunc(e.Decisions, func(name string, _ policy.Decision) bool { return !v.Runs(name) })
		maps.DeleteFunc(e.masters.advertised, func(name string, _ vrrp.MasterPriority) bool { return !v.Runs(name) })
	}
}

// GiveWay returns the routers that this master should hand over now; see policy.GiveWay. It records the
// attempt, so that the policy waits a while before asking for another one.
func (e *Set) GiveWay(v nodeview.View) (routers []config.VRRP) {
	for i := range v.Own {
		name := v.Own[i].Name
		if d := e.Decisions[name]; d.Action == policy.GiveWay {
			d.Memory.GaveWayAt, d.Memory.Trying = v.Now, true
			e.Decisions[name] = d
			routers = append(routers, *v.Router(name))
		}
	}
	return routers
}

// Cede records who has started the handover of the named routers, so that the other nodes can be told.
func (e *Set) Cede(routers []string, by peermsg.Initiator, now time.Time) {
	for _, name := range routers {
		d := e.Decisions[name]
		d.Memory.CededBy, d.Memory.CededAt = by, now
		e.Decisions[name] = d
	}
}

// Waited returns how much of its delay this backup has already spent waiting to replace a router's master. It's zero if
// the node isn't waiting.
func (e *Set) Waited(router string, now time.Time) time.Duration {
	since := e.Decisions[router].Memory.WaitingSince
	if since.IsZero() {
		return 0
	}
	return now.Sub(since)
}
