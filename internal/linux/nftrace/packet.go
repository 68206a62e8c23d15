package nftrace

import (
	"encoding/binary"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

const (
	flagFIN = 0x01
	flagSYN = 0x02
	flagRST = 0x04
	flagACK = 0x10

	tcpHeaderWords = 0x50 // the data offset of a TCP header without options: five words

	icmpChecksumAt = 2

	solicitation = 135 // the ICMPv6 type of a neighbor solicitation
	maxHops      = 255 // the TTL that VRRP and neighbor discovery require
)

var partFlags = map[Part]byte{First: flagSYN, Answer: flagSYN | flagACK, Later: flagACK, End: flagFIN | flagACK}

// encode returns the packet's Ethernet type and its bytes. The number identifies the packet in a trace; see numberOf.
// The sequence lets our rules recognize it: all IP packets except ICMP contain it 8 octets after the IP header, and
// TCP segments also contain it 4 octets after the IP header.
func (p Packet) encode(number int, sequence uint32) (etherType uint16, b []byte) {
	id := uint16(number + 1) // the kernel would replace an IP identification of zero
	if p.Protocol == 0 {     // ARP
		// The number is in the MAC address of the sender. No neighbor learns that MAC address, because the request
		// lacks the sender's IP address.
		request := []byte{0, 1, 8, 0, 6, 4, 0, 1} // for IPv4 over Ethernet
		senderMAC := binary.BigEndian.AppendUint16([]byte{2, 0, 0, 0}, id)
		senderIP := make([]byte, 4)
		targetMAC := make([]byte, 6)
		targetIP := p.Destination.Addr().AsSlice()
		return rawip.EtherARP, slices.Concat(request, senderMAC, senderIP, targetMAC, targetIP)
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
	if p.Part == TooBig {
		return etherType, p.asTooBig(packet, sequence).Encode()
	}
	payload, checksumAt := p.payload(sequence)
	packet.Payload = payload
	if checksumAt > 0 {
		binary.BigEndian.PutUint16(payload[checksumAt:], packet.Checksum())
	}
	return etherType, packet.Encode()
}

// asTooBig turns an IP header into an ICMP error that quotes a reply to p.
func (p Packet) asTooBig(packet rawip.Packet, sequence uint32) rawip.Packet {
	reply := Packet{Source: p.Destination, Destination: p.Source, Protocol: p.Protocol, Part: Later}
	_, quoted := reply.encode(0, sequence)
	noChecksum := []byte{0, 0}
	mtu := []byte{0, 0, 0xff, 0xff} // it would narrow no path
	protocol, typeAndCode := rawip.TooBig(packet.Destination)
	packet.Protocol = protocol
	packet.Payload = slices.Concat(typeAndCode, noChecksum, mtu, quoted)
	checksum := packet.Checksum()
	if protocol == rawip.ICMP { // it has no pseudo-header
		checksum = rawip.Checksum(packet.Payload)
	}
	binary.BigEndian.PutUint16(packet.Payload[icmpChecksumAt:], checksum)
	return packet
}

// numberOf returns the packet number that encode put into a network header, or -1 if the header is too short.
func numberOf(header []byte) int {
	if len(header) < rawip.Header4 {
		return -1
	}
	var idAt int
	switch header[0] {
	case 0: // ARP: the end of the sender's MAC address
		idAt = 12
	case 0x45: // IPv4: the identification
		idAt = 4
	case 0x60: // IPv6: the end of the flow label
		idAt = 2
	}
	id := binary.BigEndian.Uint16(header[idAt:])
	return int(id) - 1
}

// payload returns the header that follows the IP header, and the offset of its checksum, or zero if it has no checksum.
// For protocols other than TCP, UDP and ICMPv6 the header begins with zeros, which no program accepts.
func (p Packet) payload(sequence uint32) (b []byte, checksumAt int) {
	const (
		tcpChecksumAt = 16
		udpChecksumAt = 6
		udpLength     = 12 // the header, and the sequence as data
	)
	b = binary.BigEndian.AppendUint16(nil, p.Source.Port())
	b = binary.BigEndian.AppendUint16(b, p.Destination.Port())
	switch p.Protocol {
	case rawip.TCP:
		b = binary.BigEndian.AppendUint32(b, sequence)
		b = binary.BigEndian.AppendUint32(b, sequence) // as the acknowledgment number
		b = append(b, tcpHeaderWords, partFlags[p.Part])
		b = binary.BigEndian.AppendUint16(b, 1024) // the window
		b = append(b, 0, 0, 0, 0)                  // the checksum and the urgent pointer
		return b, tcpChecksumAt
	case rawip.UDP:
		length := uint16(udpLength)
		if p.Part == Truncated {
			length++
		}
		b = binary.BigEndian.AppendUint16(b, length)
		b = append(b, 0, 0) // the checksum
		b = binary.BigEndian.AppendUint32(b, sequence)
		return b, udpChecksumAt
	case rawip.ICMPv6:
		header := []byte{solicitation, 0, 0, 0, 0, 0, 0, 0}
		target := p.Destination.Addr().AsSlice()
		return append(header, target...), icmpChecksumAt
	}
	b = make([]byte, 20)
	binary.BigEndian.PutUint32(b[8:], sequence)
	return b, 0
}
