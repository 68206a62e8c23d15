// Package elections gathers what package policy needs to know about each virtual router of this node, and keeps its
// decisions. It has no rules of its own. docs/decisions/moves.md explains those of the policy.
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

// Set owns the decisions about the virtual routers of this node.
type Set struct {
	// Decisions has an entry for each router in View.Own, by its name. It is read only.
	Decisions map[string]policy.Decision

	Trackers Trackers

	masters    masters
	takingBack []string  // the routers with the order policy.TakeBack
	due        time.Time // see Next
}

// Units reports on the units of a router.
type Units interface {
	// RunElsewhere reports whether they run on another node, or might.
	RunElsewhere(router string) bool
	// KeepsRole reports whether a master that is ineligible has to wait for them to stop.
	KeepsRole(v nodeview.View, router string) bool
}

// New returns a set without decisions.
func New() *Set {
	return &Set{
		Decisions: make(map[string]policy.Decision),
		masters:   masters{advertised: make(map[string]vrrp.MasterPriority)},
	}
}

// Next returns when Advance is due. Zero means only after a change of the node.
func (e *Set) Next() time.Time { return e.due }

// TakeBack orders this node to become master of some routers. It replaces the previous order.
func (e *Set) TakeBack(routers []string, now time.Time) {
	e.takingBack = routers
	e.due = now
}

// TakesBack reports whether this node has the order to become master of any router.
func (e *Set) TakesBack() bool { return len(e.takingBack) > 0 }

// Hear makes Advance due if a message has news. It must be called after each message.
func (e *Set) Hear(v nodeview.View) {
	if news := e.masters.read(v); news {
		e.due = v.Now
	}
}

// HearAdvert records the priority that a backup hears from its master.
func (e *Set) HearAdvert(p vrrp.MasterPriority, now time.Time) {
	e.masters.advertised[p.Router] = p
	e.due = now
}

// Advance renews the decisions. It calls the function facts only if a move is near.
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
		s.Master = e.masters.of(name, s.Node.Since)
		s.Master.RunsUnits = units.RunElsewhere(name)
		switch {
		case slices.Contains(e.takingBack, name):
			s.Order = policy.TakeBack
		case otherTakesBack && s.Node.State == vrrp.Master:
			s.Order = policy.GiveBack
		}
		d := policy.Decide(s)
		if d.Compares {
			s.Comparison = comparer.compare(name)
			d = policy.Decide(s)
		}
		e.Decisions[name] = d
		if d.Action == policy.Wait {
			e.due = timex.Earlier(e.due, d.At())
		}
	}
	if len(e.Decisions) > len(v.Own) {
		maps.DeleteFunc(e.Decisions, func(name string, _ policy.Decision) bool { return !v.Runs(name) })
		maps.DeleteFunc(e.masters.advertised, func(name string, _ vrrp.MasterPriority) bool { return !v.Runs(name) })
	}
}

// GiveWay returns the routers that this master should hand over now, and records that attempt.
func (e *Set) GiveWay(v nodeview.View) (routers []config.VRRP) {
	for i := range v.Own {
		name := v.Own[i].Name
		if d := e.Decisions[name]; d.Action == policy.GiveWay {
			d.Memory.GaveWayAt = v.Now
			e.Decisions[name] = d
			routers = append(routers, *v.Router(name))
		}
	}
	return routers
}

// Waited returns for how long a backup has been waiting to replace its master.
func (e *Set) Waited(router string, now time.Time) time.Duration {
	since := e.Decisions[router].Memory.WaitingSince
	if since.IsZero() {
		return 0
	}
	return now.Sub(since)
}
