package vrrp

import "fmt"

// DropReason is the receive check that a packet failed (RFC 9568, section 7.1). Dropped
// packets are counted and have no other effect.
type DropReason uint8

const (
	// Accepted means that the packet passed every check.
	Accepted           DropReason = iota
	DropFamily                    // addresses of different families
	DropTTL                       // TTL or hop limit is not 255
	DropDestination               // multicast: not sent to 224.0.0.18 or ff02::12; unicast: sent to a group
	DropPeer                      // unicast: the sender is not a peer
	DropHops                      // unicast: TTL or hop limit is below MinTTL
	DropLength                    // does not match the header and the number of addresses
	DropVersion                   // not the configured version
	DropType                      // not an ADVERTISEMENT
	DropChecksum                  // wrong in every accepted form
	DropCount                     // no addresses
	DropInterval                  // Max Advertise Interval is 0
	DropAuthentication            // version 2: type or password differ from ours
	DropOtherInterval             // version 2: the interval differs from ours
	DropVRID                      // no virtual router with this VRID on the interface
	DropOwn                       // sent from our own address and looped back
	DropStranger                  // from a different virtual router with the same VRID: it lists none of our VIPs
	DropUnsigned                  // without an HMAC trailer, although the router enforces HMAC
	DropTrailer                   // the HMAC trailer has an unknown format
	DropKey                       // signed with a key whose ID is unknown
	DropHMAC                      // signed with a wrong key, or modified
	DropReplay                    // signed earlier than an advert that has already arrived
	dropReasons                   // the number of reasons
)

var dropNames = [dropReasons]string{
	Accepted:           "accepted",
	DropFamily:         "address family",
	DropTTL:            "TTL not 255",
	DropDestination:    "destination",
	DropPeer:           "not a peer",
	DropHops:           "TTL below the minimum",
	DropLength:         "length",
	DropVersion:        "version",
	DropType:           "type",
	DropChecksum:       "checksum",
	DropCount:          "no addresses",
	DropInterval:       "interval zero",
	DropAuthentication: "authentication",
	DropOtherInterval:  "other interval",
	DropVRID:           "unknown VRID",
	DropOwn:            "own packet",
	DropStranger:       "other addresses",
	DropUnsigned:       "not signed",
	DropTrailer:        "unknown trailer",
	DropKey:            "unknown key",
	DropHMAC:           "wrong HMAC",
	DropReplay:         "repeated",
}

// drops counts packets by the check that they failed.
type drops [dropReasons]uint64

// byName returns the counters that are not zero, by DropReason.String.
func (d *drops) byName() map[string]uint64 {
	all := map[string]uint64{}
	for reason, n := range d {
		if n > 0 {
			all[DropReason(reason).String()] = n
		}
	}
	return all
}

// String returns a short name that never changes. RouterStatus.Dropped uses it as the key.
func (r DropReason) String() string {
	if r < dropReasons {
		return dropNames[r]
	}
	return fmt.Sprintf("DropReason(%d)", uint8(r))
}
