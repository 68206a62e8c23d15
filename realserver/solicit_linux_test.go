package realserver

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The types of neighbour discovery (RFC 4861, section 4).
const icmpSolicitation, icmpAdvertisement = 135, 136

// startNDAsker is like startARPAsker, with neighbour discovery.
func startNDAsker(t *testing.T, far *testenv.Netns, vip, own netip.Addr) *asker {
	t.Helper()
	a := &asker{vip: vip, own: own, frame: solicitation, parse: parseDiscovery}
	a.start(t, far, rawip.EtherIPv6)
	return a
}

func solicitation(from net.HardwareAddr, about netip.Addr) (net.HardwareAddr, []byte) {
	// The group ends with the last three bytes of the target, and its MAC address with the last four of the group.
	target := about.As16()
	group := netip.MustParseAddr("ff02::1:ff00:0").As16()
	copy(group[13:], target[13:])
	to := append(net.HardwareAddr{0x33, 0x33}, group[12:]...)

	const checksumAt = 2
	header := [8]byte{icmpSolicitation}
	sourceMACOption := []byte{1, 1} // its type, and its length in units of 8 bytes
	ip := rawip.Packet{
		Source:      asker6,
		Destination: netip.AddrFrom16(group),
		Protocol:    rawip.ICMPv6,
		TTL:         255,
		Payload:     slices.Concat(header[:], target[:], sourceMACOption, from),
	}
	binary.BigEndian.PutUint16(ip.Payload[checksumAt:], ip.Checksum())
	etherType := binary.BigEndian.AppendUint16(nil, rawip.EtherIPv6)
	return to, slices.Concat(to, from, etherType, ip.Encode())
}

// parseDiscovery returns the target of an advertisement, or the source of a solicitation.
func parseDiscovery(frame []byte) (arpFrame, bool) {
	const (
		ipAt       = 14
		protocolAt = ipAt + 6
		sourceAt   = ipAt + 8
		icmpAt     = ipAt + rawip.Header6
		targetAt   = icmpAt + 8
		minLength  = targetAt + net.IPv6len
	)
	if len(frame) < minLength || frame[protocolAt] != rawip.ICMPv6 {
		return arpFrame{}, false
	}
	about := netip.AddrFrom16([16]byte(frame[targetAt:]))
	source := netip.AddrFrom16([16]byte(frame[sourceAt:]))
	switch frame[icmpAt] {
	case icmpAdvertisement:
		return arpFrame{reply: true, sender: about}, true
	case icmpSolicitation:
		return arpFrame{sender: source, target: about}, true
	}
	return arpFrame{}, false
}
