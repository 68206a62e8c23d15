package policy

import (
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// Reason names the rule that has decided. The values are part of the messages between nodes, and of the status.
type Reason string

// The reasons to stay.
const (
	NotBackup    Reason = "not-backup"    // the node is master itself, or outside the election
	NoMaster     Reason = "no-master"     // it knows of no master
	NotHigher    Reason = "not-higher"    // the master's priority is at least as high
	Ceded        Reason = "ceded"         // the node has handed over on request
	Incomplete   Reason = "incomplete"    // it has left out a part of the configuration
	NoPreemption Reason = "no-preemption" // preempt = false
	Worse        Reason = "worse"         // clients would lose something
)

// The reasons to replace the master, or to wait for that.
const (
	LastResort Reason = "last-resort" // the master serves only if no better node can
	Owner      Reason = "owner"       // the node has priority 255
	Ordered    Reason = "ordered"     // an operator's command
	NoMessage  Reason = "no-message"  // it needs a message of the master, but not for longer than MessageTimeout
	Higher     Reason = "higher"      // its priority is higher, so only preempt_delay keeps it waiting
)

// rule says whether a node may replace a master, and after which delay.
type rule struct {
	allowed bool
	delay   time.Duration
	reason  Reason
}

func never(r Reason) rule                      { return rule{reason: r} }
func atOnce(r Reason) rule                     { return rule{allowed: true, reason: r} }
func after(delay time.Duration, r Reason) rule { return rule{allowed: true, delay: delay, reason: r} }

// againstThisMaster returns the rule for the present master. The first case that applies decides. Package vrrp applies
// the same cases to each advert.
func (s *Situation) againstThisMaster() rule {
	switch {
	case s.Node.State != vrrp.Backup || s.Node.Ineligible != "":
		return never(NotBackup)
	case s.Master.Priority == 0:
		return never(NoMaster)
	case s.priority() <= s.Master.Priority:
		return never(NotHigher)
	case s.Master.Priority == vrrp.LastResort && s.relievesLastResort():
		return atOnce(LastResort)
	case s.Order == HandedOver:
		return never(Ceded)
	case s.Master.RunsUnits && (!s.Settings.Preempt || s.Settings.Incomplete):
		return never(NoPreemption)
	case s.Master.RunsUnits:
		return after(s.Settings.Delay, Higher)
	case s.priority() == vrrp.OwnerPriority:
		return atOnce(Owner)
	}
	return s.againstLowerMaster()
}

// againstLowerMaster returns the rule for any master of lower priority. The first case that applies decides.
func (s *Situation) againstLowerMaster() rule {
	switch {
	case s.Order == TakeBack, s.Order == GiveBack: // without preemption, a master would hold out for three intervals
		return atOnce(Ordered)
	case s.Settings.Incomplete:
		return never(Incomplete)
	case !s.Settings.Preempt:
		return never(NoPreemption)
	case s.Loss.Exists():
		return never(Worse)
	case s.awaitsMessage() && s.Settings.Delay < MessageTimeout:
		return after(MessageTimeout, NoMessage)
	}
	return after(s.Settings.Delay, Higher)
}

// relievesLastResort reports whether the node takes over from a last resort, whatever the other rules say.
func (s *Situation) relievesLastResort() bool { return !s.Settings.Incomplete && !s.Settings.Ambiguous }

// awaitsMessage reports whether the node is returning to the election, and would not know where to relay the master's
// connections.
func (s *Situation) awaitsMessage() bool {
	newBackup := s.Node.State == vrrp.Backup && s.Now.Sub(s.Node.Since) < MessageTimeout
	returning := s.Node.State == vrrp.Init || newBackup
	return s.Settings.Lingers && returning && !s.Master.Reports
}
