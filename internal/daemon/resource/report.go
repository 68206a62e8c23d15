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

// Report summarizes the state of one [[vrrp]] block's resources for other packages. It's the zero value for a block
// without resources.
type Report struct {
	Others Others
	// Exclusive is true if the block has exclusive resources (systemd units), and Running if any of them might be
	// running on this node.
	Exclusive, Running bool
	// Arriving is true while this node is supposed to have a pulled resource (a cloud address) but hasn't taken it yet.
	Arriving bool
	// Settled is true if this node has all of the block's resources. Failure is why it can't get or keep one that it
	// should have, or empty if there's no such problem.
	Settled bool
	Failure string
	// Pending and Unstopped say what a master that's giving up its role is still waiting for. Pending is set until the
	// successor has taken the pulled resources, and Unstopped until the exclusive resources have stopped on this node.
	// Each holds the error message to show if the deadline passes.
	Pending, Unstopped string
}

// Report returns the state of the named [[vrrp]] block's resources.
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

// Reports returns the Report for every [[vrrp]] block that has resources, by block name.
func (s *Set) Reports() map[string]Report {
	all := make(map[string]Report, len(s.blocks))
	for name := range s.blocks {
		all[name] = s.Report(name)
	}
	return all
}

// CloudMoves returns whether this node has each [[vrrp]] block's pulled resources (cloud addresses), and any problem
// with taking them, by block name.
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

// leastAdvanced picks one pulled resource to represent the whole block in reports: the first one that this node doesn't
// have, or else the first one that it has. It returns nil if the block has no pulled resources.
func (b *block) leastAdvanced() *resource {
	notHere := func(r *resource) bool { return !r.Reached() }
	if r := b.first(Pulled, notHere); r != nil {
		return r
	}
	return b.first(Pulled, (*resource).Reached)
}

// Units returns the state of each [[vrrp]] block's exclusive resources (systemd units) for this node's status message,
// by block name. The values are those of peermsg.Router.Units.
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

// failureMemory is how long a backup reports that it probably can't serve after it has given up on a failing resource.
const failureMemory = 5 * time.Minute

// Lacks returns the resource problems that keep this node from serving clients as master, or probably would if it
// became master, by [[vrrp]] block name. It leaves out problems with a master's pulled resources, which CloudMoves
// reports.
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

// lack returns the resource problem that keeps this node from serving the block's clients, or the zero value if there
// is none. In order of precedence, that's an error from an exclusive resource, a wait for one to stop on another node,
// or, on a backup, a recent failure to get a resource.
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

// lackOf classifies an exclusive resource's error as a stopped unit, a failed unit or a general host problem. The
// result names the unit if the error does.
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

// failure returns a message saying that the last attempt to take or start the resource failed for the reason why.
func (r *resource) failure(why string) string {
	if r.spec.Mode == Pulled {
		return fmt.Sprintf("the last attempt to take %s failed (%s)", r.spec.Name, why)
	}
	return fmt.Sprintf("the last start failed (%s)", why)
}

// Closed returns the VIPs that have an exclusive resource that isn't running on this node. The director drops the
// packets that would refuse connections to them, so that clients wait instead of failing. A VIP is listed before the
// resource stops on a master, and before a backup gets the VIP. It's removed once the resource has started or has
// failed to start.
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

// Taken records when this node took a [[vrrp]] block's pulled resources (At), and when it became master (Master). The
// director saves it in case it crashes; see Set.Resume.
type Taken struct {
	At     time.Time `json:"at"`
	Master time.Time `json:"master"`
}

// Taken returns a record for each [[vrrp]] block that this node is master of and has taken all pulled resources for, by
// block name.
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

// Resume restores what Taken returned in a director process that has since died, so that the cloud addresses aren't
// taken again. It only uses a record if this node has been master without interruption since then.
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
