package arp

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/util/rawip"
)

const (
	hopLimit6   = 255 // required by RFC 4861, section 7.1
	messageLen6 = 24  // type, code, checksum, flags, target

	typeSolicitation  = 135
	typeAdvertisement = 136

	flagRouter    = 0x80
	flagSolicited = 0x40
	flagOverride  = 0x20

	optionSourceMAC = 1
	optionTargetMAC = 2
)

// allNodes is the destination of unsolicited advertisements.
var allNodes = netip.IPv6LinkLocalAllNodes()

// advertisement returns the IPv6 packet of an unsolicited neighbour advertisement that announces addr at mac, and its
// Ethernet destination. The source is addr itself, so the interface needs no other address. RFC 9568, section 6.4.1,
// says: "send an unsolicited ND Neighbor Advertisement with the Router Flag (R) set, the Solicited flag (S) clear, the
// Override flag (O) set, the target address set to the IPv6 address of the Virtual Router, and the target link-layer
// address set to" our MAC address. Here R is set only if this host forwards packets. That matches the kernel's answers
// to solicitations, because neighbours drop routes if the flag keeps changing.
func advertisement(mac net.HardwareAddr, addr netip.Addr, router bool) ([]byte, net.HardwareAddr, error) {
	if len(mac) != 6 {
		return nil, nil, fmt.Errorf("building a neighbour advertisement for %s: %w", addr, ErrNoARP)
	}
	flags := byte(flagOverride)
	if router {
		flags |= flagRouter
	}
	m := message6(typeAdvertisement, flags, addr)
	m = append(m, optionTargetMAC, 1) // in units of 8 octets
	return encode6(addr, allNodes, addr, append(m, mac...))
}

// solicitation returns the IPv6 packet of a neighbour solicitation for addr, and its Ethernet
// destination. If the address from is zero, the source is the unspecified address, as in duplicate address
// detection, and neighbours learn nothing (RFC 4862, section 5.4.2). Otherwise the packet
// carries this host's Ethernet address (RFC 4861, section 4.3).
func solicitation(mac net.HardwareAddr, from, addr netip.Addr) ([]byte, net.HardwareAddr, error) {
	// The solicited-node group is ff02::1:ff00:0 and the last 24 bits (RFC 4291,
	// section 2.7.1).
	octets := addr.As16()
	group := [16]byte{0: 0xff, 1: 0x02, 11: 1, 12: 0xff}
	copy(group[13:], octets[13:])
	message := message6(typeSolicitation, 0, addr)
	if !from.IsValid() {
		return encode6(netip.IPv6Unspecified(), netip.AddrFrom16(group), addr, message)
	}
	message = append(message, optionSourceMAC, 1) // in units of 8 octets
	return encode6(from, netip.AddrFrom16(group), addr, append(message, mac...))
}

// message6 returns a neighbour discovery message without options and checksum
// (RFC 4861, sections 4.3 and 4.4).
func message6(kind, flags byte, target netip.Addr) []byte {
	octets := target.As16()
	return append([]byte{kind, 0, 0, 0, flags, 0, 0, 0}, octets[:]...)
}

// encode6 returns the IPv6 packet with a message about target, and its Ethernet destination.
func encode6(source, destination, target netip.Addr, message []byte) ([]byte, net.HardwareAddr, error) {
	if !target.Is6() || target.Is4In6() || target.Zone() != "" {
		return nil, nil, fmt.Errorf("%s is not a plain IPv6 address: %w", target, errors.ErrUnsupported)
	}
	p := rawip.Packet{Source: source, Destination: destination, Protocol: rawip.ICMPv6, TTL: hopLimit6, Payload: message}
	binary.BigEndian.PutUint16(message[2:], p.Checksum())
	return p.Encode(), multicastMAC(destination), nil
}

// multicastMAC is the Ethernet address of an IPv6 group (RFC 2464, section 7).
func multicastMAC(group netip.Addr) net.HardwareAddr {
	a := group.As16()
	return append(net.HardwareAddr{0x33, 0x33}, a[12:]...)
}

// parseMessage6 returns the neighbour discovery message in an IPv6 packet, and the target of that message. Padding may
// follow the packet. The result ok is false for messages of other types, and for those that are invalid by RFC 4861,
// section 7.1.
func parseMessage6(data []byte, kind byte) (m []byte, target netip.Addr, ok bool) {
	p, ok := rawip.Parse(data)
	m = p.Payload
	if !ok || p.Source.Is4() || p.Protocol != rawip.ICMPv6 || p.TTL != hopLimit6 || p.Length > len(data) ||
		len(m) < messageLen6 || m[0] != kind || m[1] != 0 || p.Checksum() != 0 {
		return nil, target, false
	}
	target = netip.AddrFrom16([16]byte(m[8:messageLen6]))
	return m, target, !target.IsMulticast() && !target.IsUnspecified()
}

// parseDiscovery reads a neighbour advertisement or solicitation. A solicitation claims no
// address.
func parseDiscovery(data []byte, from net.HardwareAddr) (Claim, bool) {
	if _, target, ok := parseMessage6(data, typeSolicitation); ok {
		return Claim{MAC: slices.Clone(from), Asked: target}, true
	}
	return parseAdvertisement(data, from)
}

// parseAdvertisement reads the neighbour advertisement in an IPv6 packet. The parameter from is the sender's Ethernet
// address. The function returns false for other packets, and for those that are invalid by RFC 4861, section 7.1.2.
func parseAdvertisement(data []byte, from net.HardwareAddr) (Claim, bool) {
	m, target, ok := parseMessage6(data, typeAdvertisement)
	if !ok {
		return Claim{}, false
	}
	claim := Claim{Address: target, MAC: slices.Clone(from), Announced: m[4]&flagSolicited == 0}
	for options := m[messageLen6:]; len(options) > 0; {
		// "All included options have a length that is greater than zero."
		if len(options) < 8 || options[1] == 0 || len(options) < 8*int(options[1]) {
			return Claim{}, false
		}
		if options[0] == optionTargetMAC && options[1] == 1 {
			claim.MAC = slices.Clone(net.HardwareAddr(options[2:8]))
		}
		options = options[8*int(options[1]):]
	}
	return claim, true
}
