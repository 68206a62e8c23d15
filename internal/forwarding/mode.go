// Package forwarding names the ways in which the packets of a service reach its real servers.
package forwarding

import "github.com/haldir-lb/haldir/ipvsctl"

// Mode is a forwarding mode, as the configuration names it. It decodes from any word, because a newer node may have
// more modes.
type Mode string

// The modes.
const (
	DR   Mode = "dr"   // direct routing
	TUN  Mode = "tun"  // through a tunnel
	NAT  Mode = "nat"  // the director replaces the destination
	SNAT Mode = "snat" // the director replaces the source too
)

// Names returns the words that a configuration may use.
func Names() []string { return []string{string(DR), string(TUN), string(NAT), string(SNAT)} }

// Of returns the mode of a method in the IPVS table. It is never SNAT, and it is none of the constants for
// ipvsctl.Local.
func Of(method ipvsctl.Forward) Mode { return Mode(method.String()) }

// IPVS returns the method that IPVS uses for a valid mode.
func (m Mode) IPVS() ipvsctl.Forward {
	if m == SNAT { // IPVS does not know that a rule replaces the source
		return ipvsctl.NAT
	}
	method, _ := ipvsctl.ParseForward(string(m))
	return method
}
