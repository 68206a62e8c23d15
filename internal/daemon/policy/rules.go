package policy

import (
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// Missing knowledge delays a preemption only for these times.
const (
	// MessageTimeout is for a message of the master. A master such as keepalived sends none.
	MessageTimeout = 4 * time.Second
	// portsTimeout is for the test of the firewall. It needs 4 s to find a port closed, and has no result with some rules.
	portsTimeout = 10 * time.Second
	// checksTimeout is for the first verdicts on the real servers. Slow checks need minutes to find a server down.
	checksTimeout = 5 * time.Minute
)

// giveWayInterval is the shortest time between two attempts to give way for the same fault.
const giveWayInterval = 5 * time.Minute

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
	Stalled    Reason = "stalled"     // the node has stalled once, and its connections survive only if it returns at once
	NoMessage  Reason = "no-message"  // it needs a message of the master
	Untested   Reason = "untested"    // it needs the tests of both firewalls
	Unchecked  Reason = "unchecked"   // it needs the checks of its real servers
	CatchingUp Reason = "catching-up" // it needs fresh health results and the connection table
	Higher     Reason = "higher"      // its priority is higher, so only preempt_delay keeps it waiting
)

// NoResult is the reason to give way: a tracker has long had no result, and those of another node pass.
const NoResult Reason = "no-result"

// rule says whether a node may replace a master, and after which delay.
type rule struct {
	allowed bool
	delay   time.Duration
	reason  Reason
}

// byPreference reports whether the rule allows a move that needs a successor as good as a healthy master.
func (r rule) byPreference() bool {
	return r.allowed && r.reason != LastResort && r.reason != Owner && r.reason != Ordered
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
	case s.Master.Priority == vrrp.LastResort && s.relievesLastResort(): // any delay would prolong an outage
		return atOnce(LastResort)
	case s.Order == HandedOver && s.Master.Priority >= s.reclaimBelow(): // a preemption would undo the failover
		return never(Ceded)
	case s.priority() == vrrp.OwnerPriority:
		return atOnce(Owner)
	}
	return s.againstLowerMaster()
}

// againstLowerMaster returns the rule for any master of lower priority. The first case that applies decides.
func (s *Situation) againstLowerMaster() rule {
	switch {
	case s.Order == TakeBack, s.Order == GiveBack: // a master with preempt = false would need 3 intervals to yield
		return atOnce(Ordered)
	case s.Settings.Incomplete: // it would take the address without some of its services
		return never(Incomplete)
	case !s.Settings.Preempt:
		return never(NoPreemption)
	case s.isWorse():
		return never(Worse)
	case s.Memory.DelayWaived:
		return atOnce(Stalled)
	}
	longest := after(s.Settings.Delay, Higher)
	if unknown := s.awaitUnknown(); unknown.delay > longest.delay {
		return unknown
	}
	return longest
}

// isWorse reports whether clients of a healthy master would lose something. A master that sends no messages may lack
// the same as this node, unless its last ones showed otherwise.
func (s *Situation) isWorse() bool {
	return s.comparison().Loss != "" && (s.Master.Report != nil || s.Memory.WasWorse)
}

// comparison returns what counts against this backup. Beside a failing master, that is nothing: otherwise a small
// lack here would keep the address on a dead proxy.
func (s *Situation) comparison() Comparison {
	if s.masterFails() {
		return Comparison{}
	}
	return s.Comparison
}

// awaitUnknown returns the longest wait for what this node does not know.
func (s *Situation) awaitUnknown() rule {
	switch c := s.comparison(); {
	case c.Unchecked:
		return after(checksTimeout, Unchecked)
	case s.catchesUp():
		return after(s.Settings.CatchUp, CatchingUp)
	case c.Untested && s.Master.Report != nil: // keepalived never reports a result
		return after(portsTimeout, Untested)
	case s.awaitsMessage():
		return after(MessageTimeout, NoMessage)
	}
	return atOnce(Higher)
}

// catchesUp reports whether the node has to wait for fresh health results and the connection table. The wait protects
// the master's connections, so it doesn't apply if the master is failing its clients anyway.
func (s *Situation) catchesUp() bool {
	// A master that this node currently leaves alone only gets replaced if its priority falls. The speaker sees that
	// advert before the director does, so it must not have been told to wait.
	wouldReplace := s.priority() > s.Master.Priority && s.Order != HandedOver
	masterServes := !s.masterFails() && !s.Comparison.Outage
	return s.Settings.CatchUp > 0 && wouldReplace && masterServes
}

// masterFails reports whether the master has a fault, according to its adverts or its messages.
func (s *Situation) masterFails() bool {
	hasFallen := s.Master.Priority != 0 && s.Master.Priority < s.Memory.MasterPeakPriority
	return hasFallen || (s.Master.Report != nil && s.Master.Report.Failing)
}

// reclaimBelow returns the priority below which a successor no longer keeps the role that this node has handed over:
// it has fallen further than this node, on which an operator may be working.
func (s *Situation) reclaimBelow() uint8 {
	if s.Order != HandedOver {
		return 0
	}
	return s.Memory.MasterPeakPriority - min(s.Memory.MasterPeakPriority, s.ownFall())
}

// ownFall returns how much the trackers take off the priority of this node.
func (s *Situation) ownFall() uint8 {
	return s.Settings.Healthy - min(s.Settings.Healthy, s.Node.Priority)
}

// mayGiveWay reports whether this master should hand over if there is a successor. A new master stays for a while,
// because an operator may have forced that move.
func (s *Situation) mayGiveWay() bool {
	if s.Node.State != vrrp.Master || !s.Node.Unsure {
		return false
	}
	isNew := within(noResultAfter, s.Node.Since, s.Now)
	return !isNew && !within(giveWayInterval, s.Memory.GaveWayAt, s.Now)
}

// relievesLastResort reports whether the node takes over from a last resort, whatever the other rules say.
func (s *Situation) relievesLastResort() bool { return !s.Settings.Incomplete && !s.Settings.Ambiguous }

// awaitsMessage reports whether the node needs a message of the master: to relay its connections after a return to the
// election, or to repeat a comparison that went against it.
func (s *Situation) awaitsMessage() bool {
	newBackup := s.Node.State == vrrp.Backup && within(MessageTimeout, s.Node.Since, s.Now)
	returning := s.Node.State == vrrp.Init || newBackup
	relays := s.Settings.Lingers && returning
	compares := s.Memory.WasWorse && !s.masterFails()
	return s.Master.Report == nil && (relays || compares)
}
