// Package policy decides whether this node replaces a running master, when, and why. Elections, commands, units, the
// status and haldir check all ask its one function, Decide.
//
// The policy never delays the takeover from a master that is silent or resigns. Package vrrp does that by itself, and
// also runs the timers that a Decision sets.
package policy

import (
	"cmp"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// MessageTimeout is how long a returning node waits for a message of the master. A master such as keepalived sends
	// none.
	MessageTimeout = 4 * time.Second
	// handoverTimeout is how long a node waits for a last resort to stop its units and to hand over. After that time,
	// the master might not be receiving our messages.
	handoverTimeout = time.Minute
)

// Move is what a node does about the master.
type Move uint8

// The moves.
const (
	Stay    Move = iota // it leaves the master alone
	Wait                // it replaces the master at Decision.At
	Preempt             // it replaces the master now, by the election
	Ask                 // it asks the master to stop its units and to hand over
)

// Decision is the result of Decide.
type Decision struct {
	Standing Standing
	Move     Move
	At       time.Time // set only with Wait
	Reason   Reason
	Memory   Memory
}

// Standing is how a virtual router takes part in the election. It applies to every advert, so it stays right if the
// master's priority changes before the next decision.
type Standing struct {
	Priority   uint8
	Ineligible vrrp.Reason
	Preemption vrrp.Preemption
}

// Apply writes the standing into the configuration of a router.
func (s Standing) Apply(r *vrrp.RouterConfig) {
	r.Priority = s.Priority
	r.Ineligible = s.Ineligible
	r.SetPreemption(s.Preemption)
}

// Replaces reports whether the node replaces the master without a further event, now or later.
func (d Decision) Replaces() bool { return d.Move != Stay }

// Decide returns what this node does about the master of a virtual router.
func Decide(s Situation) Decision {
	rule := s.againstThisMaster()
	d := Decision{Reason: rule.reason}
	if rule.allowed {
		d.Memory.WaitingSince = cmp.Or(s.Memory.WaitingSince, s.Now)
	}
	if rule.reason == LastResort {
		d.Memory.RelievingSince = cmp.Or(s.Memory.RelievingSince, s.Now)
	}
	overdue := rule.reason == LastResort && s.Now.Sub(d.Memory.RelievingSince) >= handoverTimeout
	asks := s.Master.RunsUnits && !overdue

	at := d.Memory.WaitingSince.Add(rule.delay)
	switch {
	case !rule.allowed:
		d.Move = Stay
	case s.Now.Before(at):
		d.Move = Wait
		d.At = at
	case asks:
		d.Move = Ask
	default:
		d.Move = Preempt
	}

	d.Standing = Standing{Priority: s.priority(), Ineligible: s.ineligible()}
	if !asks {
		d.Standing.Preemption = s.preemption()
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
	return vrrp.Preemption{Preempt: rule.allowed, PreemptDelay: rule.delay, LastResort: s.relievesLastResort()}
}
