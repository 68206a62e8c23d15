// Package policy decides whether this node replaces a running master, when, and why. Elections, commands, units, the
// status and haldir check all ask its one function, Decide.
//
// A safeguard may warn, refuse a command, or delay a move away from a healthy master. Once the master's tracker fails,
// the priorities of the file decide. Only the patience of a [Tracker] delays that failure; it needs evidence and has an
// end. TestFileDecidesBesideAFailingMaster holds Decide to this rule, and names where it does more than compare
// priorities.
//
// The policy never delays the takeover from a master that is silent or resigns. Package vrrp does that by itself, and
// also runs the timers that a Decision sets.
//
// docs/decisions/moves.md has the case behind each rule, and the origin of its time.
package policy

import (
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// handoverTimeout is how long a node waits for a last resort to stop its units and to hand over. After that time, the
// master might not be receiving our messages.
const handoverTimeout = time.Minute

// Action is what a node does about the master.
type Action uint8

// The actions.
const (
	Stay    Action = iota // it leaves the master alone
	Wait                  // it replaces the master at Decision.At
	Preempt               // it replaces the master now, by the election
	Ask                   // it asks the master to stop its units and to hand over
	GiveWay               // it is master, and hands over
)

// Decision is the result of Decide.
type Decision struct {
	Params ElectionParams
	Action Action
	Reason Reason
	Delay  time.Duration // from Memory.WaitingSince to the move
	Loss   string        // what clients would lose; see Comparison
	// Compares is true if the result may change once the situation has a Comparison.
	Compares bool
	Memory   Memory
}

// At returns when the delay ends. It has no meaning if the node stays or gives way.
func (d Decision) At() time.Time { return d.Memory.WaitingSince.Add(d.Delay) }

// ElectionParams is how a virtual router takes part in the election. It applies to every advert, so it stays right if
// the master's priority changes before the next decision.
type ElectionParams struct {
	Priority   uint8
	Ineligible vrrp.Reason
	Preemption vrrp.Preemption
}

// Apply writes the parameters into the configuration of a router.
func (p ElectionParams) Apply(r *vrrp.RouterConfig) {
	r.Priority = p.Priority
	r.Ineligible = p.Ineligible
	r.SetPreemption(p.Preemption)
}

// Replaces reports whether the node replaces the master without a further event, now or later.
func (d Decision) Replaces() bool { return d.Action != Stay && d.Action != GiveWay }

// Routine reports whether the memory has only what the next advert shows again, so that it need not be saved.
func (d Decision) Routine() bool {
	ofMaster := Memory{
		MasterPeakPriority: d.Memory.MasterPeakPriority,
		MasterDrop:         d.Memory.MasterDrop,
		ConfigDigest:       d.Memory.ConfigDigest,
	}
	return d.Memory == ofMaster && d.Params.Preemption.ReclaimBelow == 0 && d.Reason != Ceded
}

// Decide returns what this node does about the master of a virtual router.
func Decide(s Situation) Decision {
	s.Memory = s.Memory.observe(&s)
	rule := s.againstThisMaster()
	d := Decision{
		Reason:   rule.reason,
		Delay:    rule.delay,
		Loss:     s.Comparison.Loss,
		Compares: rule.byPreference() || s.mayGiveWay(),
		Memory:   s.Memory.after(rule, s.Now),
	}
	overdue := rule.reason == LastResort && !within(handoverTimeout, d.Memory.RelievingSince, s.Now)
	asks := s.Master.RunsUnits && !overdue

	switch {
	case s.mayGiveWay() && s.Comparison.Successor:
		d.Action = GiveWay
		d.Reason = NoResult
	case !rule.allowed:
		d.Action = Stay
	case s.Now.Before(d.At()):
		d.Action = Wait
	case asks:
		d.Action = Ask
	default:
		d.Action = Preempt
	}

	d.Params = ElectionParams{Priority: s.priority(), Ineligible: s.ineligible()}
	if !asks { // a preemption by the speaker would let the units run on both nodes
		d.Params.Preemption = s.preemption()
	}
	return d
}

// priority returns the priority that the node advertises.
func (s *Situation) priority() uint8 {
	if s.Settings.Incomplete { // an owner would preempt a node that has the whole configuration
		return min(s.Node.Priority, vrrp.OwnerPriority-1)
	}
	return s.Node.Priority
}

// ineligible returns why the node leaves the election. A master stays in it while its units stop, unless it is no
// longer the leader.
func (s *Situation) ineligible() vrrp.Reason {
	if s.Node.StopsUnits && s.Node.Ineligible != vrrp.ReasonNotLeader {
		return ""
	}
	return s.Node.Ineligible
}

// preemption returns the rules in the form for package vrrp.
func (s *Situation) preemption() vrrp.Preemption {
	rule := s.againstLowerMaster()
	return vrrp.Preemption{
		Preempt:         rule.allowed,
		PreemptDelay:    rule.delay,
		LastResort:      s.relievesLastResort(),
		DelayAfterStall: s.Memory.stalledLately(s.Now),
		ReclaimBelow:    s.reclaimBelow(),
	}
}
