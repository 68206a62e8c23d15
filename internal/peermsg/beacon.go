package peermsg

import (
	"bytes"
	"fmt"
	"net/netip"
)

// Beacon signals that a node is running. It goes through the default gateway, so it arrives even if the switch passes
// no packet between the nodes. Only IPv4 has beacons: over IPv6, nodes use addresses that no gateway forwards.
type Beacon struct {
	Node    string // the sender
	Routers int    // the number of virtual routers for which the sender is master
}

const (
	beaconFormat = "haldir beacon %q %d"
	// beaconTTL is the TTL with which a beacon arrives. It proves that only one router has forwarded it.
	beaconTTL = 254
)

// Encode returns the payload of a beacon.
func (b Beacon) Encode() []byte { return fmt.Appendf(nil, beaconFormat, b.Node, b.Routers) }

// ParseBeacon returns the beacon in a payload. ok is false if the payload is something else.
func ParseBeacon(payload []byte) (b Beacon, ok bool) {
	if bytes.HasPrefix(payload, []byte("{")) {
		return b, false // a message
	}
	_, err := fmt.Sscanf(string(payload), beaconFormat, &b.Node, &b.Routers)
	return b, err == nil
}

// pendingBeacon is a beacon that waits to be sent.
type pendingBeacon struct {
	Beacon
	ifname string
	to     netip.Addr
}
