// Package rawip encodes and decodes whole IP packets, for sockets that send and receive the headers too.
package rawip

import (
	"encoding/binary"
	"net/netip"
	"slices"
)

const (
	// The types of Ethernet frames.
	EtherIPv4 = 0x0800
	EtherARP  = 0x0806
	EtherIPv6 = 0x86dd

	// The numbers of protocols.
	ICMP   = 1
	IPIP   = 4
	TCP    = 6
	UDP    = 17
	IPv6   = 41 // IPv6 in IP
	GRE    = 47
	ICMPv6 = 58
	SCTP   = 132

	// The lengths of headers without options and extensions.
	Header4 = 20
	Header6 = 40
)

// Offsets in the header of IPv4 (RFC 791).
const (
	class4At       = 1
	length4At      = 2
	id4At          = 4
	fragment4At    = 6 // three flags, then the offset of the fragment
	ttl4At         = 8
	protocol4At    = 9
	checksum4At    = 10
	source4At      = 12
	destination4At = 16
)

// Offsets in the header of IPv6 (RFC 8200).
const (
	id6At          = 2 // the lower 16 bits of the flow label
	length6At      = 4 // of the payload
	protocol6At    = 6
	ttl6At         = 7
	source6At      = 8
	destination6At = 24
)

// Packet is an IP packet. Extension headers of IPv6 are part of its payload.
type Packet struct {
	Source, Destination netip.Addr // of one family
	Protocol            uint8
	TTL                 uint8  // or the hop limit
	Class               uint8  // the type of service, or the traffic class
	ID                  uint16 // the IPv4 identification or the IPv6 flow label; with 0, Encode forbids IPv4 fragments
	Payload             []byte // as far as it was received; nil if the packet is a later fragment
	Length              int    // of the whole packet in octets, according to its header; Encode ignores it
}

// Encode returns the packet without options.
func (p Packet) Encode() []byte {
	if p.Source.Is4() {
		return p.encode4()
	}
	return p.encode6()
}

func (p Packet) encode4() []byte {
	const (
		versionAndLength = 0x45 // version 4, and a header of five words
		dontFragment     = 0x40
	)
	b := make([]byte, source4At) // the header up to the addresses
	b[0] = versionAndLength
	b[class4At] = p.Class
	length := Header4 + len(p.Payload)
	binary.BigEndian.PutUint16(b[length4At:], uint16(length))
	binary.BigEndian.PutUint16(b[id4At:], p.ID)
	if p.ID == 0 {
		b[fragment4At] = dontFragment
	}
	b[ttl4At] = p.TTL
	b[protocol4At] = p.Protocol
	b = slices.Concat(b, p.Source.AsSlice(), p.Destination.AsSlice(), p.Payload)
	binary.BigEndian.PutUint16(b[checksum4At:], Checksum(b[:Header4]))
	return b
}

func (p Packet) encode6() []byte {
	// The first word has 4 bits for the version, 8 for the class and 20 for the flow label.
	firstWord := 6<<28 | uint32(p.Class)<<20 | uint32(p.ID)
	b := binary.BigEndian.AppendUint32(nil, firstWord)
	b = binary.BigEndian.AppendUint16(b, uint16(len(p.Payload)))
	b = append(b, p.Protocol, p.TTL)
	return slices.Concat(b, p.Source.AsSlice(), p.Destination.AsSlice(), p.Payload)
}

// Parse decodes a packet, and ignores any padding after it. The payload may be incomplete, but the header must be
// complete.
func Parse(b []byte) (p Packet, ok bool) {
	switch {
	case len(b) >= Header4 && version(b) == 4:
		return parse4(b)
	case len(b) >= Header6 && version(b) == 6:
		return parse6(b), true
	}
	return Packet{}, false
}

// version returns the IP version of a packet.
func version(b []byte) byte { return b[0] >> 4 }

func parse4(b []byte) (Packet, bool) {
	const fragmentOffsetMask = 0x1fff
	headerLength := int(b[0]&0xf) * 4 // the field counts words
	fragmentOffset := binary.BigEndian.Uint16(b[fragment4At:]) & fragmentOffsetMask
	p := Packet{
		Source:      netip.AddrFrom4([4]byte(b[source4At:])),
		Destination: netip.AddrFrom4([4]byte(b[destination4At:])),
		Protocol:    b[protocol4At],
		TTL:         b[ttl4At],
		Class:       b[class4At],
		ID:          binary.BigEndian.Uint16(b[id4At:]),
		Length:      int(binary.BigEndian.Uint16(b[length4At:])),
	}
	hasHeader := Header4 <= headerLength && headerLength <= len(b)
	if !hasHeader || p.Length < headerLength {
		return Packet{}, false
	}
	if fragmentOffset == 0 {
		end := min(p.Length, len(b))
		p.Payload = b[headerLength:end]
	}
	return p, true
}

func parse6(b []byte) Packet {
	payloadLength := int(binary.BigEndian.Uint16(b[length6At:]))
	p := Packet{
		Source:      netip.AddrFrom16([16]byte(b[source6At:])),
		Destination: netip.AddrFrom16([16]byte(b[destination6At:])),
		Protocol:    b[protocol6At],
		TTL:         b[ttl6At],
		Class:       b[0]<<4 | b[1]>>4, // the 8 bits after the version
		ID:          binary.BigEndian.Uint16(b[id6At:]),
		Length:      Header6 + payloadLength,
	}
	end := min(p.Length, len(b))
	p.Payload = b[Header6:end]
	return p
}

// Checksum computes the TCP, UDP or ICMPv6 checksum of the payload and the pseudo-header. It is 0
// if the payload already contains the right one.
func (p Packet) Checksum() uint16 {
	length := binary.BigEndian.AppendUint16(nil, uint16(len(p.Payload)))
	return Checksum(p.Source.AsSlice(), p.Destination.AsSlice(), []byte{0, p.Protocol}, length, p.Payload)
}

// Checksum returns the checksum of RFC 1071. Only the last part may have an odd length.
func Checksum(parts ...[]byte) uint16 {
	var sum uint32
	for _, b := range parts {
		sum = Sum(sum, b)
	}
	return ^Fold(sum)
}

// Sum adds octets to a one's complement sum. Only the last piece of a sum may have an odd length.
func Sum(sum uint32, b []byte) uint32 {
	for ; len(b) > 1; b = b[2:] {
		sum += uint32(binary.BigEndian.Uint16(b))
	}
	if len(b) == 1 {
		sum += uint32(b[0]) << 8
	}
	return sum
}

// Fold reduces a sum to 16 bits.
func Fold(sum uint32) uint16 {
	for sum > 0xffff {
		carry := sum >> 16
		sum = (sum & 0xffff) + carry
	}
	return uint16(sum)
}

// TooBig returns the protocol and the first two octets of the error "packet too big" in the family of an address. IPv4
// calls it "fragmentation needed".
func TooBig(address netip.Addr) (protocol uint8, typeAndCode []byte) {
	if address.Is4() {
		return ICMP, []byte{3, 4}
	}
	return ICMPv6, []byte{2, 0}
}
