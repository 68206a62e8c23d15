package trace

import (
	"net/netip"

	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Input describes the packet to trace, along with the facts about this host that Predict works from.
type Input struct {
	doctor.Input
	// Directory supplies the names of the hosts behind MAC addresses.
	Directory *doctor.Directory
	// Client is the packet's source. Port 0 means a new connection.
	Client   netip.AddrPort
	Target   netip.AddrPort // the VIP and port that the client connects to
	Protocol ipvsctl.Protocol
	// Connections holds the relevant entries of the IPVS connection table: those for the client's address, and the
	// persistence templates.
	Connections []ipvsctl.Connection
}

// Journey is the predicted path of a client's packet and its reply.
type Journey struct {
	Client   netip.AddrPort `json:"client"`
	Target   netip.AddrPort `json:"target"`
	Protocol string         `json:"protocol"`
	// Director names the host that answers for the target's VIP. It's empty if none was found.
	Director string `json:"director,omitempty"`
	// Here is true if the director is this host.
	Here    bool     `json:"here"`
	Service *Service `json:"service,omitempty"`
	Choice  *Choice  `json:"choice,omitempty"`
	Hops    []Hop    `json:"hops"`
	// Needs lists what has to be set up on the real server for it to answer.
	Needs []string `json:"needs,omitempty"`
	// Reply describes the path of the reply.
	Reply string `json:"reply,omitempty"`
	// Ends says why the packet doesn't reach a real server. It's empty if nothing is known to stop it.
	Ends string `json:"ends,omitempty"`
	// Unknown lists what this host can't know about the path.
	Unknown []string `json:"unknown,omitempty"`
}

// Service is the IPVS service that matches the traced packet.
type Service struct {
	Name      string `json:"name,omitempty"` // its name in the config
	Match     string `json:"match"`          // "tcp 192.0.2.100:80", "fwmark 7 ipv4"
	Scheduler string `json:"scheduler"`
	From      string `json:"from"` // "the kernel" or "the configuration"
}

// Choice says which real server gets the traced packet, and why.
type Choice struct {
	// Real is the real server that gets the packet. It's invalid if the choice can't be predicted or no server is
	// available.
	Real netip.AddrPort `json:"real,omitzero"`
	// By says what makes the choice: an existing "connection", a persistence "template" or the "scheduler".
	By         string      `json:"by"`
	Why        string      `json:"why"`
	Candidates []Candidate `json:"candidates,omitempty"`
}

// Candidate is one of the service's real servers, with the weight and connection counts that the scheduler goes by.
type Candidate struct {
	Real     netip.AddrPort  `json:"real"`
	Forward  forwarding.Mode `json:"forward"`
	Weight   uint32          `json:"weight"`
	Active   uint32          `json:"active"`
	Inactive uint32          `json:"inactive"`
	// Out says why the server can't take new connections. It's empty if it can.
	Out string `json:"out,omitempty"`
}

// Hop is one leg of a packet's path, with the addresses that the packet has on that leg.
type Hop struct {
	From           string `json:"from"` // the sender
	To             string `json:"to"`
	SourceMAC      string `json:"source_mac,omitempty"` // empty if unknown
	DestinationMAC string `json:"destination_mac,omitempty"`
	// Outer is the tunnel's IP header, or nil if the packet isn't encapsulated.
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
