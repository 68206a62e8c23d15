package vrrp

// Reason is why a virtual router changed its state. Logs, events and scripts use the text as
// it is, so it never changes.
type Reason string

const (
	ReasonStart Reason = "start"
	// ReasonOwner: a router with priority 255 starts as master.
	ReasonOwner Reason = "address owner"
	// ReasonMasterDown: the Master_Down_Timer expired.
	ReasonMasterDown Reason = "master silent"
	// ReasonPreempted: the same, while a master of lower priority was heard.
	ReasonPreempted Reason = "took over from a lower priority"
	// ReasonMasterResigned: Skew_Time after an advert with priority 0.
	ReasonMasterResigned Reason = "master resigned"
	// ReasonHigherPriority: the master gives way.
	ReasonHigherPriority Reason = "higher priority heard"
	// ReasonHigherAddress: the master gives way.
	ReasonHigherAddress Reason = "equal priority, higher address heard"
	// ReasonSeniority: a master that does not preempt gives way, see Transition.Displaced.
	ReasonSeniority Reason = "the earlier master is back"
	// ReasonRival: From and To are both Master.
	ReasonRival Reason = "second master heard, staying master"
	// ReasonStalled: the master becomes backup, as another router took over by now.
	ReasonStalled  Reason = "own silence outlasted the peer's patience"
	ReasonShutdown Reason = "shutdown"
	ReasonRemoved  Reason = "removed from the configuration"
	ReasonHandover Reason = "handed over on request"
	// ReasonEligible: RouterConfig.Ineligible is no longer set.
	ReasonEligible Reason = "eligible again"
	// ReasonMaintenance: RouterConfig.Ineligible, set by an operator.
	ReasonMaintenance Reason = "maintenance"
	// ReasonTracker: RouterConfig.Ineligible, set because a tracker failed.
	ReasonTracker Reason = "tracker down"
	// ReasonNotLeader: RouterConfig.Ineligible; a master resigns, and waits for no successor.
	ReasonNotLeader Reason = "not the leader"
	// ReasonWaiting: RouterConfig.Ineligible, before the first check of a tracker.
	ReasonWaiting Reason = "tracker not checked"
	// ReasonSuccessor: end of Leaving.
	ReasonSuccessor Reason = "successor heard"
	// ReasonHandoverTimeout: end of Leaving, after HandoverBound.
	ReasonHandoverTimeout Reason = "no successor heard"
	// ReasonLinkDown: the interface has no carrier or does not exist.
	ReasonLinkDown Reason = "link down"
	// ReasonLinkUp: the interface works again.
	ReasonLinkUp Reason = "link up"
	// ReasonNoSource: the interface has no address to send from.
	ReasonNoSource Reason = "no source address"
	// ReasonResumed: continues the role of a process that crashed.
	ReasonResumed Reason = "resumed after a crash"
	// ReasonReplaced: continues the role of a process that ended for an upgrade.
	ReasonReplaced Reason = "program replaced"
	// ReasonGroupMaster: another member became master.
	ReasonGroupMaster Reason = "the group is master"
	// ReasonGroupYielded: another member heard a better master.
	ReasonGroupYielded Reason = "the group gave way"
	// ReasonGroupFault: another member lost its link or source address.
	ReasonGroupFault Reason = "the group cannot run"
	// ReasonGroupFit: the last obstacle of another member is gone.
	ReasonGroupFit Reason = "the group can run"
)

// Resumes reports whether the router continues the role of an earlier process.
func (r Reason) Resumes() bool { return r == ReasonResumed || r == ReasonReplaced }
