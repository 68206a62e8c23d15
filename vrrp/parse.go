package vrrp

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

// Parse decodes a datagram into p, reusing p.Addresses, and applies the receive checks of a version 3 multicast router.
// It returns Accepted or the first check that failed. After a failure, the contents of p are undefined.
func (p *Packet) Parse(d *Datagram) DropReason { return p.ParseFor(&RouterConfig{}, d) }

// ParseFor is like Parse, but applies the receive checks that cfg calls for, including its version, peers, password and
// HMAC keys.
func (p *Packet) ParseFor(cfg *RouterConfig, d *Datagram) DropReason {
	family := FamilyOf(d.Source)
	if !isPlainPair(d.Source, d.Destination) {
		return DropFamily
	}
	if reason := checkPath(cfg, d, family); reason != Accepted {
		return reason
	}

	b := d.Payload
	// "MUST verify that the received packet contains the complete VRRP packet"
	if len(b) < headerLen {
		return DropLength
	}
	// "MUST verify the VRRP version."
	version := cfg.version()
	unsupported := version == 2 && family == IPv6
	if versionOf(b) != version || unsupported {
		return DropVersion
	}
	// "MUST verify that the VRRP packet type is 1 (ADVERTISEMENT)."
	if typeOf(b) != typeAdvert {
		return DropType
	}
	addressesEnd, length := layout(b, family)
	hasTrailer := cfg.HMAC != nil && len(b) == length+trailerLen
	if len(b) != length && !hasTrailer {
		return DropLength
	}

	// "MUST verify the VRRP checksum."
	summed := b // only over IPv6 does the checksum include the trailer
	if family == IPv4 {
		summed = b[:length]
	}
	form, ok := checkChecksum(version, family, d, summed)
	if !ok {
		return DropChecksum
	}

	p.number = 0
	p.key = 0
	p.signatureFailure = Accepted
	if cfg.HMAC != nil {
		p.number, p.signatureFailure = cfg.HMAC.authenticate(b, length, d.Source)
		if p.signatureFailure != Accepted && cfg.HMAC.enforced() {
			return p.signatureFailure
		}
		if p.number != 0 {
			p.key = b[length+trailerKeyID]
		}
	}

	// "If the received count is 0, the VRRP advertisement MUST be ignored." (5.2.5)
	if b[countStart] == 0 {
		return DropCount
	}
	if version == 2 {
		if reason := checkVersion2(cfg, b, addressesEnd); reason != Accepted {
			return reason
		}
		p.Interval = time.Duration(b[interval2Start]) * time.Second
	} else {
		// "MUST verify that Max Advertise Interval is not 0" (7.1, erratum 8301)
		centiseconds := binary.BigEndian.Uint16(b[intervalStart:]) & intervalMask
		p.Interval = time.Duration(centiseconds) * centisecond
		if p.Interval == 0 {
			return DropInterval
		}
	}

	p.Version = version
	p.VRID = b[vridStart]
	p.Priority = b[priorityStart]
	p.Checksum = form
	p.Authentication = ""
	p.Addresses = appendAddresses(p.Addresses[:0], b[headerLen:addressesEnd], family)
	if slices.ContainsFunc(p.Addresses, netip.Addr.Is4In6) {
		return DropFamily
	}
	// VRIDs are 1..255 (5.2.3).
	if p.VRID == 0 {
		return DropVRID
	}
	return Accepted
}

// layout uses a message's header to compute the offset at which its addresses end, and its length without an HMAC
// trailer.
func layout(header []byte, family Family) (end, length int) {
	count := int(header[countStart])
	end = headerLen + count*family.addressLen()
	if versionOf(header) == 2 {
		return end, end + authLen
	}
	return end, end
}

// appendAddresses decodes b as a sequence of addresses of the given family, and appends them to all.
func appendAddresses(all []netip.Addr, b []byte, family Family) []netip.Addr {
	size := family.addressLen()
	for len(b) >= size {
		a, _ := netip.AddrFromSlice(b[:size])
		all = append(all, a)
		b = b[size:]
	}
	return all
}

// checkChecksum reports whether the checksum of a message b is correct. For version 3 over IPv4, it also returns the
// form of the checksum. The forms differ because RFC 9568 leaves out the pseudo-header that RFC 5798 and its
// implementations include.
func checkChecksum(version uint8, family Family, d *Datagram, b []byte) (Checksum, bool) {
	messageSum := rawip.Sum(0, b)
	messageOnly := isCorrect(messageSum)
	if version == 2 {
		return "", messageOnly
	}

	correctFor := func(destination netip.Addr) bool {
		headerSum := pseudoHeader(d.Source, destination, len(b))
		return isCorrect(messageSum + headerSum)
	}
	full := correctFor(d.Destination)
	switch {
	case family == IPv6:
		return "", full
	case full:
		return ChecksumRFC5798, true
	case !d.Destination.IsMulticast() && correctFor(Group):
		return ChecksumGroup, true
	}
	return ChecksumRFC9568, messageOnly
}

// isCorrect reports whether a sum that includes the checksum field shows no error (RFC 1071).
func isCorrect(sum uint32) bool { return rawip.Fold(sum) == 0xffff }

// checkVersion2 applies the receive checks that only version 2 has (RFC 3768, section 7.1). The authentication data
// begins at b[end].
func checkVersion2(cfg *RouterConfig, b []byte, end int) DropReason {
	// "MUST verify that the Auth Type matches the locally configured authentication
	// method for the virtual router and perform that authentication method."
	if b[authTypeStart] != authType(cfg.Authentication) {
		return DropAuthentication
	}
	if cfg.Authentication != "" {
		password := [authLen]byte(b[end:])
		if password != authData(cfg.Authentication) {
			return DropAuthentication
		}
	}
	// "MUST verify that the Adver Interval in the packet is the same as the locally
	// configured for this virtual router."
	interval := time.Duration(b[interval2Start]) * time.Second
	if interval != cfg.Interval {
		return DropOtherInterval
	}
	return Accepted
}

// checkPath checks a datagram's source, destination and TTL against the rules for unicast if cfg has peers, and
// otherwise against those for multicast.
func checkPath(cfg *RouterConfig, d *Datagram, family Family) DropReason {
	if len(cfg.Peers) > 0 {
		switch {
		case d.Destination.IsMulticast():
			return DropDestination
		case !slices.Contains(cfg.Peers, d.Source):
			return DropPeer
		case d.TTL < cfg.MinTTL:
			return DropHops
		}
		return Accepted
	}
	// "MUST verify that the IPv4 TTL/IPv6 Hop Limit is 255." (RFC 9568, section 7.1)
	if d.TTL != 255 {
		return DropTTL
	}
	// "The IPv4 multicast address as assigned by the IANA for VRRP" (section 5.1.1.2),
	// and that of IPv6 (5.1.2.2)
	if d.Destination != family.Group() {
		return DropDestination
	}
	return Accepted
}

// vrid returns the VRID of a message that was not checked yet. It returns 0 and false if the message is too short.
func vrid(payload []byte) (uint8, bool) {
	if len(payload) <= vridStart {
		return 0, false
	}
	return payload[vridStart], true
}
