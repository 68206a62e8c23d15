package config

import (
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/secret"
)

// Move describes how a cloud API moves the addresses of a virtual router to its master.
type Move struct {
	// Addresses are the addresses that clients use. Nil means those of the router.
	Addresses []netip.Addr
	// Take is the program that moves the addresses to this node. Here is the program that reports whether this node has
	// them; it may be nil.
	Take, Here secret.Command
	// User is the user that runs the programs. Timeout limits each run.
	User    string
	Timeout time.Duration
}

// Moved returns the addresses that a cloud moves to the master of the block, or nil if no program moves any.
func (v VRRP) Moved() []netip.Addr {
	if v.Move == nil {
		return nil
	}
	if len(v.Move.Addresses) > 0 {
		return v.Move.Addresses
	}
	return v.VIPs()
}
