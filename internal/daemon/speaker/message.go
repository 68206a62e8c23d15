package speaker

import (
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// Kinds of messages between director and speaker. The name after the colon is the type of the message body.
const (
	// KindState answers a hello: State. Like all kinds whose comment names no direction, it goes from the speaker to
	// the director.
	KindState = "state"
	// KindConfigure sets all routers: Configure. Director to speaker.
	KindConfigure = "configure"
	// KindLink reports the carrier of an interface: Link. Director to speaker.
	KindLink = "link"
	// KindHandover requests a handover of some routers: Handover. Director to speaker.
	KindHandover = "handover"
	// KindReclaim allows routers to preempt again after such a handover: Handover. Director to
	// speaker.
	KindReclaim = "reclaim"
	// KindStanding changes how a router takes part in the election: Standing. Director to speaker.
	KindStanding = "standing"
	// KindPauseEarly calls vrrp.Speaker.PauseEarly: bool. KindConfigure ends the pause too. Director to speaker.
	KindPauseEarly = "pause-early"
	// KindShutdown requests the final handover of all routers; no body. Director to speaker.
	KindShutdown = "shutdown"
	// KindStopped answers KindShutdown; no body.
	KindStopped = "stopped"
	// KindTransition reports a change of state: vrrp.Transition.
	KindTransition = "transition"
	// KindForeseen is ignored. Speakers up to 0.2.0 send it shortly before a takeover.
	KindForeseen = "foreseen"
	// KindBlocked reports that the firewall of this host begins or ceases to drop adverts: Blocked.
	KindBlocked = "blocked"
	// KindMasterPriority reports the priority that a backup hears: vrrp.MasterPriority.
	KindMasterPriority = "master-priority"
	// KindStatusRequest requests a State with the same ID: StatusRequest. Director to speaker.
	KindStatusRequest = "status-request"
	// KindStatus answers KindStatusRequest: State.
	KindStatus = "status"
)

// Configure is the complete set of routers for the speaker to run.
type Configure struct {
	// For is the process ID of the speaker that the director knows, or zero. A successor of that speaker ignores the
	// message, because it lacks the roles to resume. The answer to its hello has them.
	For     int                 `json:"for,omitempty"`
	Routers []vrrp.RouterConfig `json:"routers"`
	// Resume holds the last states of a speaker that died, by router name.
	Resume map[string]vrrp.Resume `json:"resume,omitempty"`
	// Down lists interfaces that have no carrier.
	Down []string `json:"down,omitempty"`
	// Numbers is the path of the file with the sequence numbers of signed adverts; empty if there are none.
	Numbers string `json:"numbers,omitempty"`
}

// Link is the state of an interface's carrier.
type Link struct {
	Interface string `json:"interface"`
	Up        bool   `json:"up"`
}

// Handover names the virtual routers to hand over.
type Handover struct {
	Routers []string `json:"routers"`
}

// Standing is the priority, eligibility and preemption of a router, as in vrrp.RouterConfig.
type Standing struct {
	Router     string      `json:"router"`
	Priority   uint8       `json:"priority"`
	Ineligible vrrp.Reason `json:"ineligible,omitempty"`
	// Preemption is nil in the messages of directors up to 0.6.0.
	Preemption *vrrp.Preemption `json:"preemption,omitempty"`
}

// Blocked reports which of a router's adverts this host's firewall drops.
type Blocked struct {
	Router string `json:"router"`
	vrrp.Blocked
}

// StatusRequest requests the state of all routers.
type StatusRequest struct {
	ID uint64 `json:"id"`
}

// State is the state of all routers at one moment.
type State struct {
	ID  uint64 `json:"id,omitempty"`
	PID int    `json:"pid"` // of the speaker
	// At is when the state was read.
	At time.Time `json:"at"`
	// Configured is false until the first Configure.
	Configured bool                `json:"configured"`
	Routers    []vrrp.RouterStatus `json:"routers"`
	Links      []vrrp.LinkStatus   `json:"links"`
	Lateness   vrrp.Lateness       `json:"lateness"` // of sent adverts
	// Down is the time from the end of the previous speaker until its routers ran again; zero if there were none.
	Down time.Duration `json:"down_ns,omitempty"`
}
