package peermsg

import (
	"net/netip"
	"slices"
)

// arrival is a datagram with what its headers say.
type arrival struct {
	Datagram
	port uint16 // of the sender
	ttl  int
}

// accepts reports whether a datagram could be from another node. It must come from Port, which no other user of that
// host can bind while the director process runs. The function onLink reports whether no router is between this host and
// the sender.
func accepts(paths []Path, a arrival, onLink func(Datagram) bool) bool {
	if a.port != Port {
		return false
	}
	if _, isBeacon := ParseBeacon(a.Payload); isBeacon {
		return acceptsBeacon(paths, a, onLink)
	}
	return slices.ContainsFunc(paths, func(p Path) bool { return p.acceptsMessage(a) })
}

// acceptsBeacon reports whether a beacon has passed exactly one router. That detour does not count against MinTTL if
// the sender is on the link.
func acceptsBeacon(paths []Path, a arrival, onLink func(Datagram) bool) bool {
	if a.ttl != beaconTTL {
		return false
	}
	nearEnough := func(p Path) bool { return p.Interface == a.Interface && a.ttl >= int(p.MinTTL) }
	return slices.ContainsFunc(paths, nearEnough) || onLink(a.Datagram)
}

// acceptsMessage reports whether a message comes from a unicast peer that is near enough or, for multicast, from the
// same link, which a TTL of 255 proves.
func (p Path) acceptsMessage(a arrival) bool {
	switch {
	case p.IPv6 != a.From.Is6():
		return false
	case len(p.Peers) > 0:
		return p.hasPeer(a.From) && a.ttl >= int(p.MinTTL)
	}
	return p.Interface == a.Interface && a.ttl == messageTTL
}

func (p Path) hasPeer(address netip.Addr) bool { return slices.Contains(p.Peers, address.WithZone("")) }
