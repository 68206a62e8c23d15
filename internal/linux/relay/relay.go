// Package relay has the nftables rules by which TCP connections finish on the old master of an address. The new master
// relays their segments to it. The old master still accepts them, and hides the address from its neighbours.
//
// Each address has its own chains, whose names identify their rules. So a change of one address never disturbs another,
// and a new process adopts what it finds.
package relay

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// The names of our nftables tables.
const (
	RelayTable  = "haldir-relay"  // of the families netdev, ip and ip6
	HiddenTable = "haldir-linger" // of the families arp and inet
)

// Relay passes those TCP segments for an address to another host that belong to no connection of this host.
//
// The kernel records each connection that begins here, and sends all other segments on as Ethernet frames, before the
// firewall and connection tracking see them. No packet is relayed twice; see relayedTTL. If the record is full, relaying
// ends, so that new connections never suffer.
type Relay struct {
	Address netip.Addr
	// In is the interface on which the segments arrive, and Out the one on which they leave. They differ if the address
	// has a virtual MAC address.
	In, Out string
	To      [6]byte // the MAC address of the other host
	// Services are the ports of IPVS. Their segments are not recorded, and only relayed as the field IPVS describes.
	Services Ports
	IPVS     Unknown
	// Urgent is true if the other host may have crashed, so that the address waits only briefly for Set. It has not been
	// announced yet. So the rules come first, and then the slow search for the connections that this host has already.
	Urgent bool
}

// Unknown relays the TCP segments that IPVS does not know. That needs no record, because IPVS has its own table.
// The kernel routes these segments.
type Unknown struct {
	Via     netip.Addr // an address of the other host on the interface Relay.Out; zero if nothing is relayed
	Ports   Ports      // of the services at the address
	Servers []Server   // whose replies arrive on the interface Relay.In
}

// Server is a real server whose replies IPVS translates.
type Server struct {
	Address netip.Addr
	Ports   PortRange
}

// Hidden keeps the kernel from naming an address in ARP, although a local route makes it accept packets for the
// address. IPv6 needs no such rule, because neighbour discovery ignores routes.
type Hidden struct {
	Address netip.Addr
	// Interface is where the address was. If no other interface has it, packets for the ports in Services are dropped,
	// as on any backup. The kernel would refuse them, which would end connections that the new master can continue.
	Interface string
	Services  Ports // of the IPVS services that do not linger
	Kept      Ports // of those that do
	// In is the interface on which the relayed segments arrive. If it is empty, they are not counted.
	In string
}

// ErrNoCounter means that the kernel does not have the rules yet, or has those of 0.5.0, which count nothing.
var ErrNoCounter = errors.New("no rule counts the segments")

// ErrForbidden means that the kernel accepts rules from this process, but none that changes a packet. New kernels treat
// all processes in a user namespace like that.
var ErrForbidden = errors.New("this unprivileged container cannot linger, " +
	"because Linux does not let it change packets" +
	phrase.Remedy("remove linger and max_pause, or use a privileged container"))

// PortRange is a range of ports of one IP protocol, including both ends.
type PortRange struct {
	Protocol uint8
	From, To uint16
}

// Ports is a list of ranges.
type Ports []PortRange

const tcp = 6

// HasTCP reports whether the list contains a TCP port.
func (p Ports) HasTCP(port uint16) bool {
	return slices.ContainsFunc(p, func(r PortRange) bool {
		inRange := r.From <= port && port <= r.To
		return r.Protocol == tcp && inRange
	})
}
