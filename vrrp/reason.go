package vrrp

// Reason is why a virtual router changed its state. Logs, events and scripts use the text as
// it is, so it never changes.
type Reason string

const (
	ReasonStart Reason = "start"
	// a router with priority 255 starts as master
	ReasonOwner Reason = "_____________"
	// the Master_Down_Timer expired
	ReasonMasterDown Reason = "_____________"
	// the same, while a master of lower priority was heard
	ReasonPreempted Reason = "_______________________________"
	// Skew_Time after an advert with priority 0
	ReasonMasterResigned Reason = "_______________"
	// the master gives way
	ReasonHigherPriority Reason = "_____________________"
	// the master gives way
	ReasonHigherAddress Reason = "____________________________________"
	// a master that does not preempt gives way, see Transition.Displaced
	ReasonSeniority Reason = "__________________________"
	// From and To are both Master
	ReasonRival Reason = "___________________________________"
	// the master becomes backup, as another router took over by now
	ReasonStalled  Reason = "_________________________________________"
	ReasonShutdown Reason = "shutdown"
	ReasonRemoved  Reason = "removed from the configuration"
	ReasonHandover Reason = "handed over on request"
	// RouterConfig.Ineligible is no longer set
	ReasonEligible Reason = "______________"
	// RouterConfig.Ineligible, set by an operator
	ReasonMaintenance Reason = "___________"
	// RouterConfig.Ineligible, set because a tracker failed
	ReasonTracker Reason = "____________"
	// RouterConfig.Ineligible; a master resigns, and waits for no successor
	ReasonNotLeader Reason = "______________"
	// RouterConfig.Ineligible, before the first check of a tracker
	ReasonWaiting Reason = "___________________"
	// end of Leaving
	ReasonSuccessor Reason = "_______________"
	// end of Leaving, after HandoverBound
	ReasonHandoverTimeout Reason = "__________________"
	// the interface has no carrier or does not exist
	ReasonLinkDown Reason = "_________"
	// the interface works again
	ReasonLinkUp Reason = "_______"
	// the interface has no address to send from
	ReasonNoSource Reason = "_________________"
	// continues the role of a process that crashed
	ReasonResumed Reason = "_____________________"
	// continues the role of a process that ended for an upgrade
	ReasonReplaced Reason = "________________"
	// another member became master
	ReasonGroupMaster Reason = "___________________"
	// another member heard a better master
	ReasonGroupYielded Reason = "__________________"
	// another member lost its link or source address
	ReasonGroupFault Reason = "____________________"
	// the last obstacle of another member is gone
	ReasonGroupFit Reason = "_________________"
)

// Resumes reports whether the router continues the role of an earlier process.
func (r Reason) Resumes() bool { return r == ReasonResumed || r == ReasonReplaced }
