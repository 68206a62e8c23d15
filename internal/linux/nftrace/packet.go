package nftrace

import (
	"encoding/binary"

	"github.com/haldir-lb/haldir/internal/util/rawip"
)

const (
	flagFIN = 0x01
	flagSYN = 0x02
	flagRST = 0x04
	flagACK = 0x10

	solicitation = 135 // of a neighbour
	maxHops      = 255 // which VRRP and neighbour discovery require
)

var partFlags = map[Part]byte{First: flagSYN, Answer: flagSYN | flagACK, Later: flagACK, End: flagFIN | flagACK}

// encode returns the packet's Ethernet type and its bytes, which include the given number. All IP packets except ICMPv6
// contain the sequence argument 8 octets after the IP header. TCP segments also contain it 4 octets after the IP
// header.
func (p Packet) encode(number int, sequence uint32) (etherType uint16, b []byte) {
	id := uint16(number + 1) // zero would be replaced
	if p.Protocol == 0 {
		// The number is in the MAC address of the sender. No neighbour learns that MAC address, because the request
		// lacks the sender's IP address.
		b = binary.BigEndian.AppendUint16([]byte{0, 1, 8, 0, 6, 4, 0, 1, 2, 0, 0, 0}, id)
		return rawip.EtherARP, append(append(b, make([]byte, 10)...), p.Destination.Addr().AsSlice()...)
	}
	etherType = rawip.EtherIPv6
	if p.Destination.Addr().Is4() {
		etherType = rawip.EtherIPv4
	}
	packet := rawip.Packet{
		Source:      p.Source.Addr(),
		Destination: p.Destination.Addr(),
		Protocol:    p.Protocol,
		TTL:         maxHops,
		ID:          id,
	}
	var sum int
	if packet.Payload, sum = p.payload(sequence); sum > 0 {
		binary.BigEndian.PutUint16(packet.Payload[sum:], packet.Checksum())
	}
	return etherType, packet.Encode()
}

// numberOf returns the packet number that encode put into a network header.
func numberOf(header []byte) int {
	if len(header) < rawip.Header4 {
		return -1
	}
	at := map[byte]int{0: 12, 0x45: 4, 0x60: 2}[header[0]]
	return int(binary.BigEndian.Uint16(header[at:])) - 1
}

// payload returns the header that follows the IP header, and the offset of its checksum, or zero if it has no checksum.
// For protocols other than TCP, UDP and ICMPv6 the header begins with zeros, which no program accepts.
func (p Packet) payload(sequence uint32) (b []byte, sum int) {
	b = binary.BigEndian.AppendUint16(nil, p.Source.Port())
	b = binary.BigEndian.AppendUint16(b, p.Destination.Port())
	switch p.Protocol {
	case rawip.TCP:
		b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, sequence), sequence)
		return append(b, 0x50, partFlags[p.Part], 4, 0, 0, 0, 0, 0), 16
	case rawip.UDP:
		return binary.BigEndian.AppendUint32(append(b, 0, 12, 0, 0), sequence), 6
	case rawip.ICMPv6:
		return append([]byte{solicitation, 0, 0, 0, 0, 0, 0, 0}, p.Destination.Addr().AsSlice()...), 2
	}
	b = make([]byte, 20)
	binary.BigEndian.PutUint32(b[8:], sequence)
	return b, 0
}
