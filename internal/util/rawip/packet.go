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
		b := []byte{0x45, p.Class, 0, 0, 0, 0, 0, 0, p.TTL, p.Protocol, 0, 0}
		binary.BigEndian.PutUint16(b[2:], uint16(Header4+len(p.Payload)))
		binary.BigEndian.PutUint16(b[4:], p.ID)
		if p.ID == 0 {
			b[6] = 0x40
		}
		b = slices.Concat(b, p.Source.AsSlice(), p.Destination.AsSlice(), p.Payload)
		binary.BigEndian.PutUint16(b[10:], Checksum(b[:Header4]))
		return b
	}
	b := binary.BigEndian.AppendUint32(nil, 6<<28|uint32(p.Class)<<20|uint32(p.ID))
	b = append(binary.BigEndian.AppendUint16(b, uint16(len(p.Payload))), p.Protocol, p.TTL)
	return slices.Concat(b, p.Source.AsSlice(), p.Destination.AsSlice(), p.Payload)
}

// Parse decodes a packet, and ignores any padding after it. The payload may be incomplete, but the header must be
// complete.
func Parse(b []byte) (p Packet, ok bool) {
	switch {
	case len(b) >= Header4 && b[0]>>4 == 4:
		header := int(b[0]&0xf) * 4
		fragment := binary.BigEndian.Uint16(b[6:]) & 0x1fff
		p = Packet{
			Source:      netip.AddrFrom4([4]byte(b[12:])),
			Destination: netip.AddrFrom4([4]byte(b[16:])),
			Protocol:    b[9],
			TTL:         b[8],
			Class:       b[1],
			ID:          binary.BigEndian.Uint16(b[4:]),
			Length:      int(binary.BigEndian.Uint16(b[2:])),
		}
		if header < Header4 || header > len(b) || p.Length < header {
			return Packet{}, false
		}
		if fragment == 0 {
			p.Payload = b[header:min(p.Length, len(b))]
		}
		return p, true
	case len(b) >= Header6 && b[0]>>4 == 6:
		p = Packet{
			Source:      netip.AddrFrom16([16]byte(b[8:])),
			Destination: netip.AddrFrom16([16]byte(b[24:])),
			Protocol:    b[6],
			TTL:         b[7],
			Class:       b[0]<<4 | b[1]>>4,
			ID:          binary.BigEndian.Uint16(b[2:]),
			Length:      Header6 + int(binary.BigEndian.Uint16(b[4:])),
		}
		p.Payload = b[Header6:min(p.Length, len(b))]
		return p, true
	}
	return Packet{}, false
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
		sum = sum>>16 + sum&0xffff
	}
	return uint16(sum)
}
