// Package peer implements the messages between directors, which are sent once a second in addition to VRRP. They
// report the running configuration, the state of virtual routers and real servers, and the announcements that a
// director heard. While nothing changes, only the first datagram is repeated as a sign of life.
//
// Any host on the network can forge a message, unless a Signer verifies it. The messages appear in the status, with their
// age, but never affect an election. Package director decides which of them it acts on.
package peer

import (
	"net/netip"
	"reflect"
	"slices"
)

// Version is the version of the messages. Other versions are ignored.
const Version = 1

// Message is the state of a director.
type Message struct {
	Node string `json:"node"`
	// Run identifies one run of the director process, even if two machines have the same name.
	Run string `json:"run"`
	// Seq is the number of the message within the run.
	Seq     uint64 `json:"seq"`
	Release string `json:"release"`
	// Config is the digest of the running configuration.
	Config  string   `json:"config"`
	Routers []Router `json:"routers,omitempty"`
	// Alike has groups of virtual routers with the same state. It replaces some of Routers if not all fit.
	Alike []Alike `json:"alike,omitempty"`
	Heard []Heard `json:"heard,omitempty"`
	// Serves are the sender's own addresses that its configuration lists as real servers, at most MaxServes.
	Serves []netip.Addr `json:"serves,omitempty"`
	// Addresses are the virtual addresses in the sender's configuration, at most MaxAddresses. They are sent
	// only while it hears a director with a different configuration.
	Addresses []netip.Addr `json:"addresses,omitempty"`
	// Targets is the number of health checks. NotUp lists those that are not up.
	Targets int     `json:"targets"`
	NotUp   []NotUp `json:"not_up,omitempty"`
	// Maintenance is true while an operator has put the sender in maintenance. Reason is the operator's.
	Maintenance bool   `json:"maintenance,omitempty"`
	Reason      string `json:"reason,omitempty"`
	// DropsReceived and DropsSent are set if the firewall of the sender drops the adverts that it receives or
	// sends.
	DropsReceived bool `json:"drops_received,omitempty"`
	DropsSent     bool `json:"drops_sent,omitempty"`
	// Unserved are the names of services with too few real servers, at most MaxUnserved.
	Unserved []string `json:"unserved,omitempty"`
	// Keys has a proof for each key in the sender's file of keys for signed adverts, at most MaxKeys. Signs is the proof
	// of the key that it uses. Both are empty if it does not sign. Only a node that has the key can make its proof.
	Keys  []string `json:"keys,omitempty"`
	Signs string   `json:"signs,omitempty"`
	// Orders are the overrides of real servers by operators.
	Orders []Order `json:"orders,omitempty"`
	// Connections counts the sender's connections. It is nil if they are not synchronised, or could not be
	// counted lately.
	Connections *Connections `json:"connections,omitempty"`
	// Wants requests the events of the last Wants milliseconds from the other directors; 0 requests none.
	// In their next messages, Events has the events of the last Tells milliseconds.
	Wants  int64   `json:"wants_ms,omitempty"`
	Tells  int64   `json:"tells_ms,omitempty"`
	Events []Event `json:"events,omitempty"`
	// Partial is true if entries of the lists were omitted.
	Partial bool `json:"partial,omitempty"`
}

// Equal reports whether two messages are equal.
func (m *Message) Equal(n *Message) bool {
	a, b := *m, *n
	a.Routers, a.Heard, b.Routers, b.Heard = nil, nil, nil, nil // reflection is slow for a thousand of each
	return slices.Equal(m.Routers, n.Routers) && slices.Equal(m.Heard, n.Heard) && reflect.DeepEqual(a, b)
}

// Event is an event of the sender, with the fields of its journal.
type Event struct {
	Ago     int64  `json:"ago_us"` // how long before the message it happened
	Kind    string `json:"kind"`
	Subject string `json:"subject,omitempty"`
	From    string `json:"from,omitempty"`
	To      string `json:"to,omitempty"`
	Reason  string `json:"reason,omitempty"`
	Detail  string `json:"detail,omitempty"`
}

// Connections counts the connections in the kernel's table.
type Connections struct {
	Own     uint32 `json:"own"`     // that passed through the sender
	Learned uint32 `json:"learned"` // that other directors synchronised
	// More is true if the table is too large to count all of it.
	More bool  `json:"more,omitempty"`
	Ago  int64 `json:"ago_ms"` // how long before the message they were counted
}

// Nothing, as the value of Router.Lacks, means that the host has everything.
const Nothing = "nothing"

// Router is one virtual router of the sender.
type Router struct {
	Name  string `json:"name"`
	State string `json:"state"`
	// Priority is the effective one.
	Priority uint8 `json:"priority"`
	// Why is the reason why the sender cannot become master, if there is one.
	Why string `json:"why,omitempty"`
	// Lacks is what the sender's host lacks to serve the router, as in "eth1 does not exist". It is Nothing if
	// the host has everything, and empty if that is unknown, as from versions without this field.
	Lacks string `json:"lacks,omitempty"`
	// Without is the first virtual address that the host cannot have because of Lacks. It is zero if Lacks
	// concerns only the services.
	Without netip.Addr `json:"without,omitzero"`
	// For is how long the router has been in State.
	For int64 `json:"for_ms,omitempty"`
	// Led is how long the router was master immediately before State; 0 if it was not, or if State began long ago.
	Led int64 `json:"led_ms,omitempty"`
	// Move is the state of the addresses that a cloud moves. It is zero if there are none, and from versions without
	// this field.
	Move Move `json:"move,omitzero"`
	// Units is the state of the units that run only on the master. It is Here while they run at the sender. Otherwise it is
	// Wanted if the sender would replace the master now, or else Away. It is empty if there are no such units, and from
	// versions without this field.
	Units string `json:"units,omitempty"`
}

// Move is the state of the addresses of a virtual router that a cloud moves.
type Move struct {
	// State is Here or Away.
	State string `json:"state"`
	// Asks is the node that the sender, a master, wants to hand over to. That node has to take the addresses first.
	Asks string `json:"asks,omitempty"`
	// Problem is why the sender could not take the addresses, if it has tried. Again is how long after the message it
	// tries again, in milliseconds; 0 if it is trying.
	Problem string `json:"problem,omitempty"`
	Again   int64  `json:"again_ms,omitempty"`
}

// The values of Move.State.
const (
	Here = "here" // as far as the sender knows, the cloud routes the addresses to it
	Away = "away"
	// Wanted is only a value of Router.Units. The sender is a backup that would replace the master now, but waits until
	// the master has stopped its units and hands over.
	Wanted = "wanted"
)

// Heard is the latest announcement of a virtual address that the sender received from another host.
type Heard struct {
	Address netip.Addr `json:"address"`
	MAC     string     `json:"mac"`
	// Ago is how long before the message it was received, in milliseconds.
	Ago int64 `json:"ago_ms"`
}

// Order is an override of the configuration of a real server.
type Order struct {
	Service string `json:"service"`
	Real    string `json:"real"`
	What    string `json:"what"`
}

// NotUp is the verdict of a health check that is not up.
type NotUp struct {
	ID     string `json:"id"`
	Status string `json:"status"`
	Reason string `json:"reason,omitempty"`
}
