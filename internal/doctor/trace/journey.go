package trace

import (
	"net/netip"

	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Input holds the facts for Predict.
type Input struct {
	doctor.Input
	Directory *doctor.Directory
	// Client is the sender. Port 0 means a new connection.
	Client   netip.AddrPort
	Target   netip.AddrPort
	Protocol ipvsctl.Protocol
	// Connections lists entries of the kernel's connection table: those for the client's address, and the persistence
	// templates.
	Connections []ipvsctl.Connection
}

// Journey is the path of a packet and of its reply.
type Journey struct {
	Client   netip.AddrPort `json:"client"`
	Target   netip.AddrPort `json:"target"`
	Protocol string         `json:"protocol"`
	// Director is the machine that answers for the address; empty if none was found.
	Director string `json:"director,omitempty"`
	// Here is true if the director is this host.
	Here    bool     `json:"here"`
	Service *Service `json:"service,omitempty"`
	Choice  *Choice  `json:"choice,omitempty"`
	Hops    []Hop    `json:"hops"`
	// Needs lists what the real server needs in order to answer.
	Needs []string `json:"needs,omitempty"`
	// Reply describes the path of the reply.
	Reply string `json:"reply,omitempty"`
	// Ends is the reason why the packet does not arrive; empty if it does.
	Ends string `json:"ends,omitempty"`
	// Unknown lists what this host cannot know.
	Unknown []string `json:"unknown,omitempty"`
}

// Service is the service that matches the packet.
type Service struct {
	Name      string `json:"name,omitempty"` // in the configuration
	Match     string `json:"match"`          // "tcp 192.0.2.100:80", "fwmark 7 ipv4"
	Scheduler string `json:"scheduler"`
	From      string `json:"from"` // "the kernel" or "the configuration"
}

// Choice is the choice of a real server.
type Choice struct {
	// Real is the real server that gets the packet; invalid if several candidates are
	// possible.
	Real netip.AddrPort `json:"real,omitzero"`
	// By is "connection", "template" or "scheduler".
	By         string      `json:"by"`
	Why        string      `json:"why"`
	Candidates []Candidate `json:"candidates,omitempty"`
}

// Candidate is a real server that the scheduler may choose.
type Candidate struct {
	Real     netip.AddrPort  `json:"real"`
	Forward  forwarding.Mode `json:"forward"`
	Weight   uint32          `json:"weight"`
	Active   uint32          `json:"active"`
	Inactive uint32          `json:"inactive"`
	// Out is the reason why the server cannot be chosen; empty if it can.
	Out string `json:"out,omitempty"`
}

// Hop is one frame on a wire.
type Hop struct {
	From           string `json:"from"` // the sender
	To             string `json:"to"`
	SourceMAC      string `json:"source_mac,omitempty"` // empty if unknown
	DestinationMAC string `json:"destination_mac,omitempty"`
	// Outer is the second IP header of a tunnel.
	Outer       *Outer         `json:"outer,omitempty"`
	Source      netip.AddrPort `json:"source"`
	Destination netip.AddrPort `json:"destination"`
	Note        string         `json:"note,omitempty"`
	// Assumed is true if the hop depends on the real server, whose state this host cannot read.
	Assumed bool `json:"assumed,omitempty"`
}

// Outer is the header that a tunnel puts around a packet.
type Outer struct {
	Type        string     `json:"type"` // "ipip", "gue", "gre"
	Source      netip.Addr `json:"source"`
	Destination netip.Addr `json:"destination"`
}
