package speaker

import (
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// The kinds of messages between the director process and the speaker. They go from the speaker to the director unless
// the comment says otherwise.
const (
	// KindState answers a new director's supervisor.KindHello with the state of all virtual routers. The body is a
	// State.
	KindState = "state"
	// KindConfigure, from the director, replaces the set of virtual routers to run. The body is a Configure.
	KindConfigure = "configure"
	// KindLink, from the director, reports whether an interface has carrier. The body is a Link.
	KindLink = "link"
	// KindHandover, from the director, asks the speaker to hand over some virtual routers. The body is a Handover.
	KindHandover = "handover"
	// KindReclaim, from the director, lets virtual routers preempt again after a KindHandover. The body is a Handover.
	KindReclaim = "reclaim"
	// KindStanding, from the director, changes a virtual router's priority, eligibility or preemption. The body is a
	// Standing.
	KindStanding = "standing"
	// KindPauseEarly, from the director, stops or resumes listening for adverts ahead of the firewall; see
	// vrrp.Speaker.PauseEarly. The body is a bool, true to stop. KindConfigure also resumes it.
	KindPauseEarly = "pause-early"
	// KindPartners, from the director, says what it knows about the other nodes. The body is a Partners.
	KindPartners = "partners"
	// KindShutdown, from the director, asks for the final handover of all virtual routers. It has no body.
	KindShutdown = "shutdown"
	// KindStopped reports that the handover requested by KindShutdown is over. It has no body.
	KindStopped = "stopped"
	// KindTransition reports a virtual router's state change. The body is a vrrp.Transition.
	KindTransition = "transition"
	// KindBlocked reports that this host's firewall has started or stopped dropping adverts. The body is a Blocked.
	KindBlocked = "blocked"
	// KindMasterPriority reports the priority that a backup hears in the master's adverts. The body is a
	// vrrp.MasterPriority.
	KindMasterPriority = "master-priority"
	// KindStatusRequest, from the director, asks for the state of all virtual routers. The body is a StatusRequest.
	KindStatusRequest = "status-request"
	// KindStatus answers a KindStatusRequest. The body is a State with the request's ID.
	KindStatus = "status"
)

// Configure is the complete set of virtual routers for the speaker to run.
type Configure struct {
	// For is the process ID of the speaker that the message is meant for, or zero for any. If that speaker has been
	// replaced in the meantime, the new one ignores the message, because it doesn't contain the states to resume. Those
	// come with the director's answer to the new speaker's hello.
	For     int                 `json:"for,omitempty"`
	Routers []vrrp.RouterConfig `json:"routers"`
	// Resume holds the previous speaker's last states, by virtual router name, for its replacement to continue from.
	Resume map[string]vrrp.Resume `json:"resume,omitempty"`
	// Down lists interfaces that have no carrier.
	Down []string `json:"down,omitempty"`
	// Numbers is the path of the file that stores the sequence numbers of signed adverts. It's empty if adverts aren't
	// signed.
	Numbers string `json:"numbers,omitempty"`
}

// Link says whether a network interface has carrier.
type Link struct {
	Interface string `json:"interface"`
	Up        bool   `json:"up"`
}

// Handover names the virtual routers that a KindHandover or KindReclaim message applies to.
type Handover struct {
	Routers []string `json:"routers"`
}

// Standing is how a virtual router takes part in the election: its priority, whether it may become master, and whether
// it preempts. The fields mean the same as in vrrp.RouterConfig.
type Standing struct {
	Router     string          `json:"router"`
	Priority   uint8           `json:"priority"`
	Ineligible vrrp.Reason     `json:"ineligible,omitempty"`
	Preemption vrrp.Preemption `json:"preemption"`
}

// Partners describes the other nodes of each virtual router; see vrrp.Speaker.SetPartners.
type Partners struct {
	ByRouter map[string]vrrp.Partners `json:"by_router"`
}

// Blocked reports which of a virtual router's adverts this host's firewall is dropping.
type Blocked struct {
	Router string `json:"router"`
	vrrp.Blocked
}

// StatusRequest asks the speaker for the state of all virtual routers. The answer has the same ID.
type StatusRequest struct {
	ID uint64 `json:"id"`
}

// State is a snapshot of the speaker and all of its virtual routers.
type State struct {
	ID  uint64 `json:"id,omitempty"`
	PID int    `json:"pid"` // the speaker's process ID
	// At is when the state was read.
	At time.Time `json:"at"`
	// Configured is false until the speaker has applied its first Configure message.
	Configured bool                `json:"configured"`
	Routers    []vrrp.RouterStatus `json:"routers"`
	Links      []vrrp.LinkStatus   `json:"links"`
	Lateness   vrrp.Lateness       `json:"lateness"` // how late adverts have been sent
	// Down is the time from the previous speaker's exit until its virtual routers were running again. It's zero if
	// there was no previous speaker or it wasn't running any.
	Down time.Duration `json:"down_ns,omitempty"`
	// TakesPartners is always true. During a downgrade, a 0.13.0 director runs with this speaker for a moment, and only
	// sends KindPartners if this is set.
	TakesPartners bool `json:"takes_partners,omitempty"`
}
