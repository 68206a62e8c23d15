package vrrp

// Reason says why a virtual router changed state. The strings appear verbatim in logs, events and scripts, so they
// never change.
type Reason string

const (
	// ReasonStart means that the router has started for the first time.
	ReasonStart Reason = "start"
	// ReasonOwner means that the router became master because it has priority 255, which marks the address owner.
	ReasonOwner Reason = "address owner"
	// ReasonMasterDown means that a backup took over because no advert arrived before its Master_Down_Timer expired.
	ReasonMasterDown Reason = "master silent"
	// ReasonPreempted means that a backup took over from a running master that has a lower priority.
	ReasonPreempted Reason = "took over from a lower priority"
	// ReasonMasterResigned means that a backup took over Skew_Time after the master sent an advert with priority 0.
	ReasonMasterResigned Reason = "master resigned"
	// ReasonHigherPriority means that a master gave way to another master with a higher priority.
	ReasonHigherPriority Reason = "higher priority heard"
	// ReasonHigherAddress means that a master gave way to another one with the same priority and a higher IP address.
	ReasonHigherAddress Reason = "equal priority, higher address heard"
	// ReasonSeniority means that a master that doesn't preempt gave the role back to the master it had taken over from;
	// see Transition.Displaced.
	ReasonSeniority Reason = "the earlier master is back"
	// ReasonRival means that a master heard a second master and kept its role, so From and To are both Master.
	ReasonRival Reason = "second master heard, staying master"
	// ReasonStalled means that a master became a backup because it sent no advert for longer than
	// RouterConfig.Patience, so another router has presumably taken over.
	ReasonStalled Reason = "own silence outlasted the peer's patience"
	// ReasonShutdown means that Speaker.Shutdown stopped the router.
	ReasonShutdown Reason = "shutdown"
	// ReasonRemoved means that the router was left out of a call to Speaker.Set, or its interface, VRID or family
	// changed.
	ReasonRemoved Reason = "removed from the configuration"
	// ReasonHandover means that a master resigned because of Speaker.Handover.
	ReasonHandover Reason = "handed over on request"
	// ReasonEligible means that RouterConfig.Ineligible has been cleared.
	ReasonEligible Reason = "eligible again"
	// ReasonMaintenance is the value of RouterConfig.Ineligible when an operator has taken the node out of the
	// election.
	ReasonMaintenance Reason = "maintenance"
	// ReasonTracker is the value of RouterConfig.Ineligible when a tracker has failed.
	ReasonTracker Reason = "tracker down"
	// ReasonNotLeader is the value of RouterConfig.Ineligible when the VIPs must follow a leader that other software
	// elects, and this node isn't that leader. A master resigns and drops the VIPs without waiting for a successor.
	ReasonNotLeader Reason = "not the leader"
	// ReasonWaiting is the value of RouterConfig.Ineligible until a tracker has been checked for the first time.
	ReasonWaiting Reason = "tracker not checked"
	// ReasonSuccessor means that state Leaving ended because another router has taken over.
	ReasonSuccessor Reason = "successor heard"
	// ReasonHandoverTimeout means that state Leaving ended because no router took over within HandoverBound.
	ReasonHandoverTimeout Reason = "no successor heard"
	// ReasonLinkDown means that the interface has no carrier or doesn't exist.
	ReasonLinkDown Reason = "link down"
	// ReasonLinkUp means that the interface works again.
	ReasonLinkUp Reason = "link up"
	// ReasonNoSource means that the interface has no address to send adverts from.
	ReasonNoSource Reason = "no source address"
	// ReasonResumed means that the router continues in the role it had in a process that crashed.
	ReasonResumed Reason = "resumed after a crash"
	// ReasonReplaced means that the router continues in the role it had in a process that exited for an upgrade.
	ReasonReplaced Reason = "program replaced"
	// ReasonGroupMaster means that the router took over because another member of its sync group is master.
	ReasonGroupMaster Reason = "the group is master"
	// ReasonGroupYielded means that a master gave way because another member of its sync group heard a better master.
	ReasonGroupYielded Reason = "the group gave way"
	// ReasonGroupFault means that another member of the router's sync group can't run, for example because it lost its
	// link or source address.
	ReasonGroupFault Reason = "the group cannot run"
	// ReasonGroupFit means that the router started because the other members of its sync group can all run again.
	ReasonGroupFit Reason = "the group can run"
)

// Resumes reports whether r means that the router continues in the role it had in an earlier process.
func (r Reason) Resumes() bool { return r == ReasonResumed || r == ReasonReplaced }
