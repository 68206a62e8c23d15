// Package vrrpstate names the states of a virtual router, as they appear in the status and in messages between nodes.
package vrrpstate

import "github.com/haldir-lb/haldir/vrrp"

// State is the reported state of a virtual router. Unlike a vrrp.State, it can be unknown, and it decodes from any
// word, because a newer node may have more states.
type State string

// The states. All but Unknown are those of package vrrp.
const (
	Init    State = "init"
	Backup  State = "backup"
	Master  State = "master"
	Leaving State = "leaving"
	Unknown State = "unknown" // there is no current report
)

// All returns the states that this release knows.
func All() []State { return []State{Init, Backup, Master, Leaving, Unknown} }

// Of returns the name of a state of the protocol.
func Of(s vrrp.State) State { return State(s.String()) }

// Holds reports whether a router in this state holds the addresses.
func (s State) Holds() bool { return s == Master || s == Leaving }
