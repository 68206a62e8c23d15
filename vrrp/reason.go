package vrrp

// Reason is why a virtual router changed its state. Logs, events and scripts use the text as
// it is, so it never changes.
type Reason string

const (
	ReasonStart           Reason = "start"
	ReasonOwner           Reason = "address owner"                             // a router with priority 255 starts as master
	ReasonMasterDown      Reason = "master silent"                             // the Master_Down_Timer expired
	ReasonPreempted       Reason = "took over from a lower priority"           // the same, while a master of lower priority was heard
	ReasonMasterResigned  Reason = "master resigned"                           // Skew_Time after an advert with priority 0
	ReasonHigherPriority  Reason = "higher priority heard"                     // the master gives way
	ReasonHigherAddress   Reason = "equal priority, higher address heard"      // the master gives way
	ReasonSeniority       Reason = "the earlier master is back"                // a master that does not preempt gives way, see Transition.Displaced
	ReasonRival           Reason = "second master heard, staying master"       // From and To are both Master
	ReasonStalled         Reason = "own silence outlasted the peer's patience" // the master becomes backup, as another router took over by now
	ReasonShutdown        Reason = "shutdown"
	ReasonRemoved         Reason = "removed from the configuration"
	ReasonHandover        Reason = "handed over on request"
	ReasonEligible        Reason = "eligible again"        // RouterConfig.Ineligible is no longer set
	ReasonMaintenance     Reason = "maintenance"           // RouterConfig.Ineligible, set by an operator
	ReasonTracker         Reason = "tracker down"          // RouterConfig.Ineligible, set because a tracker failed
	ReasonNotLeader       Reason = "not the leader"        // RouterConfig.Ineligible; a master resigns, and waits for no successor
	ReasonWaiting         Reason = "tracker not checked"   // RouterConfig.Ineligible, before the first check of a tracker
	ReasonSuccessor       Reason = "successor heard"       // end of Leaving
	ReasonHandoverTimeout Reason = "no successor heard"    // end of Leaving, after HandoverBound
	ReasonLinkDown        Reason = "link down"             // the interface has no carrier or does not exist
	ReasonLinkUp          Reason = "link up"               // the interface works again
	ReasonNoSource        Reason = "no source address"     // the interface has no address to send from
	ReasonResumed         Reason = "resumed after a crash" // continues the role of a process that crashed
	ReasonReplaced        Reason = "program replaced"      // continues the role of a process that ended for an upgrade
	ReasonGroupMaster     Reason = "the group is master"   // another member became master
	ReasonGroupYielded    Reason = "the group gave way"    // another member heard a better master
	ReasonGroupFault      Reason = "the group cannot run"  // another member lost its link or source address
	ReasonGroupFit        Reason = "the group can run"     // the last obstacle of another member is gone
)

// Resumes reports whether the router continues the role of an earlier process.
func (r Reason) Resumes() bool { return r == ReasonResumed || r == ReasonReplaced }
