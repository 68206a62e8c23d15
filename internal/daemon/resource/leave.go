package resource

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// Cause is why this node gives up a role.
type Cause uint8

// The causes.
const (
	Planned    Cause = iota // an operator asks for it, or this node offers the role to a better one
	Shutdown                // the node stops
	Ineligible              // a tracker or a maintenance makes this node ineligible; the set finds that out by itself
)

// causes holds the rules for each Cause. Every leave waits for the resources, at most until Leave.Deadline.
var causes = [...]struct {
	refusable      bool // this node stays master if the resources have not moved by then
	successorFirst bool // the successor takes the pulled resources before the exclusive ones stop here
}{
	Planned:    {refusable: true, successorFirst: true},
	Shutdown:   {successorFirst: true},
	Ineligible: {},
}

// Leave says that this node is giving up a role. It stays master until its resources have moved.
type Leave struct {
	Cause    Cause
	Deadline time.Time

	successor string // the node that has to take the pulled resources; empty if there is none
	releases  bool   // the exclusive resources have to stop
}

// NewLeave returns a leave that begins now, and waits as long as resources may take.
func NewLeave(cause Cause, now time.Time) Leave {
	return Leave{Cause: cause, Deadline: now.Add(desired.MoveTimeout)}
}

// Refusable reports whether this node stays master if its resources have not moved by the deadline.
func (l Leave) Refusable() bool { return causes[l.Cause].refusable }

// Leave makes the resources of some blocks move to a successor. Their reports show when that is done.
func (s *Set) Leave(v nodeview.View, blocks []string, l Leave) {
	for _, name := range blocks {
		if b := s.blocks[name]; b != nil {
			own := l // each block needs its own copy
			if causes[l.Cause].successorFirst && b.has(Pulled) {
				own.successor = b.bestBackup(v)
			}
			b.leaves[l.Cause] = &own
			s.due = v.Now
		}
	}
}

// Stay ends a leave. If this node is still master, it acquires the resources again.
func (s *Set) Stay(blocks []string, cause Cause, now time.Time) {
	for _, name := range blocks {
		if b := s.blocks[name]; b != nil {
			delete(b.leaves, cause)
			s.due = now
		}
	}
}

// updateLeaves begins and ends the leave of a master that is ineligible, and moves all leaves to their next step.
func (s *Set) updateLeaves(v nodeview.View, b *block) {
	role := v.RoleOf(&b.config)
	firstRouter := v.ByBlock[b.config.Name][0]
	together := v.MovingWith(*v.Router(firstRouter))
	mustResign := role.State == vrrp.Master && anyIneligible(v, together)
	if !mustResign {
		delete(b.leaves, Ineligible)
	} else if b.leaves[Ineligible] == nil {
		b.leaves[Ineligible] = new(NewLeave(Ineligible, v.Now))
	}

	for _, l := range b.leaves {
		if !role.State.Holds() {
			l.successor = ""
		}
		isPending := func(name string) bool { return s.blocks[name].pending() }
		pending := causes[l.Cause].successorFirst && slices.ContainsFunc(together, isPending)
		if !pending {
			l.releases = true
		}
		s.wakeAt(l.Deadline, v.Now)
	}
}

// anyIneligible reports whether a router of one of the blocks should not be master.
func anyIneligible(v nodeview.View, blocks []string) bool {
	for _, name := range blocks {
		for _, router := range v.ByBlock[name] {
			if v.Ineligible(router) != "" {
				return true
			}
		}
	}
	return false
}

// KeepsRole reports whether a master that is ineligible must not resign yet, because exclusive resources are stopping.
func (s *Set) KeepsRole(v nodeview.View, router string) bool {
	settings := v.Router(router)
	if s.Empty() || settings == nil || !v.IsMaster(*settings) {
		return false
	}
	return slices.ContainsFunc(v.MovingWith(*settings), func(name string) bool {
		b := s.blocks[name]
		if b.running() == nil {
			return false
		}
		leave := b.leaves[Ineligible]
		return leave == nil || v.Now.Before(leave.Deadline)
	})
}

// successor returns the node that has to take the pulled resources, if any.
func (b *block) successor() string {
	for cause := range causes {
		if l := b.leaves[Cause(cause)]; l != nil && l.successor != "" {
			return l.successor
		}
	}
	return ""
}

// pending reports whether a successor has yet to take the pulled resources. The block may be nil.
func (b *block) pending() bool {
	hasSuccessor := b != nil && b.successor() != ""
	return hasSuccessor && !b.others.Has
}

// releases reports whether a leave needs the exclusive resources to stop.
func (b *block) releases() bool {
	for _, l := range b.leaves {
		if l.releases {
			return true
		}
	}
	return false
}

// bestBackup returns the node that will take over if this node resigns. The result is empty if there is none, or if
// it runs an old version, which does not take pulled resources on request.
func (b *block) bestBackup(v nodeview.View) string {
	best := ""
	priority := uint8(0)
	for _, p := range v.Alive() {
		for _, r := range p.Routers {
			// The election does not ask what a node lacks, unless that makes it the last resort.
			hindrances := eligibility.Reported(r)
			elected := len(hindrances.Ineligible()) == 0 && !hindrances.Has(hindrance.LastResort)
			takesResources := r.CloudMove.State != "" || !b.has(Pulled)
			isCandidate := config.Block(r.Name) == b.config.Name && elected && takesResources
			if isCandidate && r.Priority > priority {
				best = p.Node
				priority = r.Priority
			}
		}
	}
	return best
}

// Masters returns the routers with resources of which this node is master.
func (s *Set) Masters(v nodeview.View) []config.VRRP {
	return slicesx.Filter(v.Routers, func(r config.VRRP) bool {
		hasResources := s.blocks[config.Block(r.Name)] != nil
		return hasResources && v.IsMaster(r)
	})
}
