package resource

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// Report is all that others may know about the resources of a block. It is zero for a block without any.
type Report struct {
	Others Others
	// Exclusive is true if the block has exclusive resources, and Running if one of them might run here.
	Exclusive, Running bool
	// Arriving is true while this node has yet to take a pulled resource.
	Arriving bool
	// Settled is true if this node has all resources. Failure is why it cannot get or keep one that it should have;
	// empty otherwise.
	Settled bool
	Failure string
	// Pending is set while a leave waits for the successor to take the pulled resources, and Unstopped while it waits
	// for an exclusive resource to stop on this node. Each is the message to show if the deadline passes.
	Pending, Unstopped string
}

// Report returns the state of the resources of a block.
func (s *Set) Report(name string) Report {
	b := s.blocks[name]
	if b == nil {
		return Report{}
	}
	running := b.running()
	report := Report{
		Others:    b.others,
		Exclusive: b.has(Exclusive),
		Running:   running != nil,
		Arriving:  !b.arrived(),
	}
	unsettled := func(r *resource) bool { return !r.Settled() }
	report.Settled = !slices.ContainsFunc(b.resources, unsettled)
	if r, found := slicesx.Find(b.resources, (*resource).Failing); found {
		report.Failure = r.failure(r.problem())
	}
	if r := b.first(Pulled, anyResource); r != nil && b.pending() {
		report.Pending = fmt.Sprintf("%s could not take %s within %v (%s)",
			b.successor(), r.spec.Name, desired.MoveTimeout, cmp.Or(b.others.problem, "no answer"))
	}
	if running != nil && b.releases() {
		problem := cmp.Or(running.problem(), running.spec.Name+" did not stop")
		report.Unstopped = fmt.Sprintf("%s within %v", problem, desired.MoveTimeout)
	}
	return report
}

// Reports returns the report of each block with resources.
func (s *Set) Reports() map[string]Report {
	all := make(map[string]Report, len(s.blocks))
	for name := range s.blocks {
		all[name] = s.Report(name)
	}
	return all
}

// CloudMoves returns the state of the pulled resources, by block name.
func (s *Set) CloudMoves() map[string]eligibility.CloudMove {
	all := make(map[string]eligibility.CloudMove)
	for name, b := range s.blocks {
		if r := b.leastAdvanced(); r != nil {
			m := eligibility.CloudMove{
				Here: r.Reached(), Since: r.Since, Problem: r.problem(), Successor: b.successor(),
			}
			if r.Running == None {
				m.RetryAt = r.Due
			}
			all[name] = m
		}
	}
	return all
}

// leastAdvanced returns the pulled resource that stands for all of a block. It prefers one that is not here.
func (b *block) leastAdvanced() *resource {
	notHere := func(r *resource) bool { return !r.Reached() }
	if r := b.first(Pulled, notHere); r != nil {
		return r
	}
	return b.first(Pulled, (*resource).Reached)
}

// Units returns the state of the exclusive resources as peermsg.Router.Units has it, by block name.
func (s *Set) Units(v nodeview.View) map[string]string {
	all := make(map[string]string)
	for name, b := range s.blocks {
		switch {
		case !b.has(Exclusive): // it gets no entry
		case b.running() != nil:
			all[name] = peermsg.Here
		case v.Decisions[b.routerName()].Action == policy.Ask:
			all[name] = peermsg.Wanted
		default:
			all[name] = peermsg.Away
		}
	}
	return all
}

// failureMemory is how long a node on which a resource has failed is reported as unable to take over.
const failureMemory = 5 * time.Minute

// Lacks returns why this node does not serve a block although it is master, or probably would not as master, by block
// name. It leaves out a master's pulled resources, which Moves describes.
func (s *Set) Lacks(v nodeview.View) map[string]hindrance.Hindrance {
	all := make(map[string]hindrance.Hindrance)
	for name, b := range s.blocks {
		if lack := b.lack(v); lack.Exists() {
			detail := safetext.Line(lack.Detail, peermsg.MaxReason)
			all[name] = lack.Described(detail)
		}
	}
	return all
}

// lack returns the entry of a block in the result of Lacks. It is zero if nothing hinders this node.
func (b *block) lack(v nodeview.View) hindrance.Hindrance {
	hasError := func(r *resource) bool { return r.Err != nil }
	if r := b.first(Exclusive, hasError); r != nil {
		return lackOf(r.Err).Described(r.problem())
	}

	role := v.RoleOf(&b.config)
	waits := b.others.Runs && role.State == vrrp.Master && !b.releases()
	heldBack := func(r *resource) bool { return r.Goal() == Away }
	if r := b.first(Exclusive, heldBack); r != nil && waits {
		other := cmp.Or(b.others.runsOn, "the other node")
		detail := fmt.Sprintf("%s, which has not stopped on %s, cannot start", r.spec.Name, other)
		return hindrance.Of(hindrance.UnitElsewhere, b.others.runsOn).Described(detail)
	}

	for _, r := range b.resources {
		failedLately := r.failed.Exists() && v.Now.Sub(r.failedAt) < failureMemory
		standsBy := r.Goal() == Away && !role.State.Holds()
		if failedLately && standsBy {
			return r.failed
		}
	}
	return hindrance.Hindrance{}
}

// lackOf returns the kind and the subject of the error of an exclusive resource.
func lackOf(err error) hindrance.Hindrance {
	fault, known := errors.AsType[Fault](err)
	switch {
	case !known:
		return hindrance.Of(hindrance.Host)
	case fault.Stopped:
		return hindrance.Of(hindrance.UnitStopped, fault.Part)
	default:
		return hindrance.Of(hindrance.UnitFailed, fault.Part)
	}
}

// failure describes a failed attempt to get the resource.
func (r *resource) failure(why string) string {
	if r.spec.Mode == Pulled {
		return fmt.Sprintf("the last attempt to take %s failed (%s)", r.spec.Name, why)
	}
	return fmt.Sprintf("the last start failed (%s)", why)
}

// Closed returns the addresses at which clients should wait instead of being refused, because an exclusive resource
// does not run here. That begins before it stops on a master, and before a backup gets the addresses. It ends when
// the resource has started, or has failed to start.
func (s *Set) Closed() (all []netip.Addr) {
	for _, name := range slices.Sorted(maps.Keys(s.blocks)) {
		b := s.blocks[name]
		pending := func(r *resource) bool {
			starting := !r.Reached() && r.Err == nil
			return !r.mayHave() || starting
		}
		if b.first(Exclusive, pending) != nil {
			all = append(all, b.config.VIPs()...)
		}
	}
	return all
}

// Taken records when this node took the pulled resources of a block, and when it became master before that.
type Taken struct {
	At     time.Time `json:"at"`
	Master time.Time `json:"master"`
}

// Taken returns the blocks whose pulled resources this master has.
func (s *Set) Taken(v nodeview.View) map[string]Taken {
	all := make(map[string]Taken)
	for name, b := range s.blocks {
		r := b.leastAdvanced()
		role := v.RoleOf(&b.config)
		hasAll := r != nil && r.Reached()
		if hasAll && role.State == vrrp.Master {
			all[name] = Taken{At: r.Since, Master: role.Since}
		}
	}
	return all
}

// Resume continues with the result of Taken in a process that has died, so that nothing is taken again.
func (s *Set) Resume(v nodeview.View, taken map[string]Taken) {
	for name, before := range taken {
		b := s.blocks[name]
		for r := range b.with(Pulled) {
			role := v.RoleOf(&b.config)
			sameTerm := role.State == vrrp.Master && role.Since.Equal(before.Master)
			if sameTerm {
				r.Resume(before.At, v.Now)
				r.epoch = role.Epoch
			}
		}
	}
}
