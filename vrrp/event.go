package vrrp

import (
	"net/netip"
	"time"
)

// EventKind is the kind of an Event.
type EventKind uint8

const (
	_ EventKind = iota
	// EventStart starts the router: Startup of RFC 9568, section 6.4.1.
	EventStart
	// EventResume starts the router with the state of an earlier process.
	EventResume
	// EventPacket is a received packet that passed Packet.ParseFor.
	EventPacket
	// EventStop stops the router. A master hands over first.
	EventStop
	// EventHandover makes a master resign and continue as backup. Without a successor it
	// becomes master again.
	EventHandover
	// EventFault stops the router at once, because the link cannot carry adverts.
	EventFault
	// EventConfigure changes the parameters of the router.
	EventConfigure
	// EventSource changes the address that the router sends from.
	EventSource
	// EventRise turns a backup into a master, together with its SyncGroup. It also ends the handover of a router that is
	// eligible again, and has heard no successor.
	EventRise
	// EventYield turns a master into a backup, together with its SyncGroup.
	EventYield
	// EventWake reports that the machine was suspended, which the clock does not show.
	EventWake
	// EventReclaim allows a router that resigned on request to preempt again.
	EventReclaim
)

// Event is an event for a Machine. Kind determines which of the other fields are used.
type Event struct {
	Kind    EventKind
	Silent  time.Time     // EventStart: no advert was heard since this time; zero if unknown
	Settled time.Time     // EventStart: the link might not forward before this time; may be zero
	Slept   time.Duration // EventWake: how long the machine was suspended
	Reason  Reason        // EventStart, EventStop, EventFault, EventRise, EventYield
	From    netip.Addr    // EventPacket: the sender; EventSource: the new address
	Packet  *Packet       // EventPacket; not retained
	Config  *RouterConfig // EventConfigure: valid, with the same name, interface, VRID and family
	Resume  *Resume       // EventResume
}

// ActionKind is the kind of an Action.
type ActionKind uint8

const (
	_ ActionKind = iota
	// ActionSend asks the caller to send Action.Outgoing.
	ActionSend
	// ActionTransition reports the state change in Action.Transition.
	ActionTransition
)

// Action is something that the caller of Machine.Step or Machine.Advance must do. Carry out
// actions in order: in a takeover, the advert comes before everything else.
type Action struct {
	Kind ActionKind
	Outgoing
	Transition Transition
}
