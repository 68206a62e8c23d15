package peermsg

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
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

// send sends a beacon through the default gateway of its interface. It does nothing if there is no gateway, or if the
// gateway is cut off.
func (b pendingBeacon) send() error {
	farAway := net.IPv4(1, 0, 0, 0) // only to look up the route
	routes, err := netlink.RouteGetWithOptions(farAway, &netlink.RouteGetOptions{Oif: b.ifname})
	if err != nil {
		return err
	}
	if len(routes) == 0 {
		return nil
	}
	gateway := routes[0].Gw.To4()
	if gateway == nil || gatewayUnreachable(routes[0]) {
		return nil
	}

	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_RAW)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.BindToDevice(fd, b.ifname); err != nil {
		return err
	}

	const (
		udpHeaderSize = 8
		noChecksum    = 0
	)
	payload := b.Encode()
	length := uint16(udpHeaderSize + len(payload))
	header := []uint16{Port, Port, length, noChecksum} // begins with the source and destination ports
	udp, _ := binary.Append(nil, binary.BigEndian, header)
	// The kernel fills in the source, and uses the address given to Sendto as the next hop, whatever the packet's
	// destination is.
	packet := rawip.Packet{
		Source:      netip.IPv4Unspecified(),
		Destination: b.to,
		Protocol:    rawip.UDP,
		TTL:         beaconTTL + 1,
		Payload:     append(udp, payload...),
	}
	nextHop := &unix.SockaddrInet4{Addr: [4]byte(gateway)}
	return unix.Sendto(fd, packet.Encode(), 0, nextHop)
}

// onLink reports whether this host reaches the sender of a datagram without a router.
func onLink(d Datagram) bool {
	routes, err := netlink.RouteGetWithOptions(d.From.AsSlice(), &netlink.RouteGetOptions{Oif: d.Interface})
	return err == nil && len(routes) > 0 && routes[0].Gw == nil && routes[0].Via == nil
}

// The offsets of fields in struct ndmsg, in rtnetlink(7).
const (
	ndmFamilyAt  = 0
	ndmIfindexAt = 4
	ndmStateAt   = 8
)

// gatewayUnreachable reports whether the link of a route has no carrier, or its gateway has stopped answering. Beacons
// would make the kernel try to resolve that gateway's address continuously. When the link returns, the answers to
// clients would then wait for the kernel's next ARP request, up to a second.
func gatewayUnreachable(r netlink.Route) bool {
	link, err := netlink.LinkByIndex(r.LinkIndex)
	noCarrier := err == nil && link.Attrs().RawFlags&unix.IFF_RUNNING == 0
	if noCarrier {
		return true
	}
	request := make([]byte, unix.SizeofNdMsg)
	request[ndmFamilyAt] = unix.AF_INET
	index := nl.Uint32Attr(uint32(r.LinkIndex))
	onlyThisLink := nl.NewRtAttr(unix.NDA_IFINDEX, index)
	request = append(request, onlyThisLink.Serialize()...)
	keepFailed := func(body []byte) (struct{}, bool) {
		return struct{}{}, failedGateway(body, r) // only the number of entries matters
	}
	failed, _ := nldump.List(context.Background(), unix.RTM_GETNEIGH, request, keepFailed)
	return len(failed) > 0 // if in doubt, send
}

// failedGateway reports whether the body of an RTM_NEWNEIGH shows that the gateway of a route does not answer.
func failedGateway(body []byte, r netlink.Route) bool {
	if len(body) < unix.SizeofNdMsg {
		return false
	}
	index := int(nldump.Uint32(body[ndmIfindexAt:]))
	state := binary.NativeEndian.Uint16(body[ndmStateAt:])
	address := nldump.Attribute(body[unix.SizeofNdMsg:], unix.NDA_DST)
	return index == r.LinkIndex && state == unix.NUD_FAILED && r.Gw.Equal(address)
}
