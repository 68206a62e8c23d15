package vrrp

import (
	"fmt"
	"slices"
)

// State is the state of a virtual router (RFC 9568, section 6.4).
type State uint8

const (
	// Init is the state of a router that does not take part in the election.
	Init State = iota
	// Backup is the state of a router that listens to the master, and takes over if the master falls silent.
	Backup
	// Master is the state of a router that sends adverts and holds the VIPs. RFC 9568 calls it Active.
	Master
	// Leaving is the state of a router that has resigned with priority 0 but keeps the VIPs until it hears a successor,
	// so that a handover loses no packets. The RFCs don't have this state.
	Leaving
)

var stateNames = [...]string{Init: "init", Backup: "backup", Master: "master", Leaving: "leaving"}

// String returns "init", "backup", "master" or "leaving".
func (s State) String() string {
	if int(s) < len(stateNames) {
		return stateNames[s]
	}
	return fmt.Sprintf("State(%d)", uint8(s))
}

// Holds reports whether a router in this state holds the VIPs, which is true of Master and Leaving.
func (s State) Holds() bool { return s == Master || s == Leaving }

// MarshalText returns the name of the state, like String.
func (s State) MarshalText() ([]byte, error) {
	if int(s) >= len(stateNames) {
		return nil, fmt.Errorf("encoding a VRRP state: unknown state %d", uint8(s))
	}
	return []byte(stateNames[s]), nil
}

// UnmarshalText parses the name of a state.
func (s *State) UnmarshalText(text []byte) error {
	if i := slices.Index(stateNames[:], string(text)); i >= 0 {
		*s = State(i)
		return nil
	}
	return fmt.Errorf("decoding a VRRP state: %q: must be init, backup, master or leaving", text)
}
