// Package forwarding names the ways in which the packets of a service reach its real servers.
package forwarding

import "github.com/haldir-lb/haldir/ipvsctl"

// Mode is a forwarding mode, as the configuration names it. It decodes from any word, because a newer node may have
// more modes. It is an alias, because other modules use it as a string.
type Mode = string

// The modes.
const (
	DR   Mode = "dr"   // direct routing
	TUN  Mode = "tun"  // through a tunnel
	NAT  Mode = "nat"  // the director replaces the destination
	SNAT Mode = "snat" // the director replaces the source too
)

// Names returns the words that a configuration may use.
func Names() []string { return []string{DR, TUN, NAT, SNAT} }

// Of returns the mode of a method in the IPVS table. It is never SNAT, and it is none of the constants for
// ipvsctl.Local.
func Of(method ipvsctl.Forward) Mode { return method.String() }

// IPVS returns the method that IPVS uses for a valid mode.
func IPVS(m Mode) ipvsctl.Forward {
	if m == SNAT { // IPVS does not know that a rule replaces the source
		return ipvsctl.NAT
	}
	method, _ := ipvsctl.ParseForward(m)
	return method
}
