package netif

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// anyProtocol makes listRoutes read the routes of all programs.
const anyProtocol = 0

// Offsets in struct rtmsg.
const (
	routeFamilyAt   = 0
	routeBitsAt     = 1 // of the destination
	routeTOSAt      = 3
	routeTableAt    = 4
	routeProtocolAt = 5
	routeKindAt     = 7
	routeFlagsAt    = 8
)

// hopIndexAt is the offset of the interface index in struct rtnexthop, which begins with its length.
const hopIndexAt = 4

// routeMessage is a route as the kernel lists it.
type routeMessage struct {
	destination         netip.Prefix
	source              netip.Addr
	kind, protocol, tos uint8
	table, metric       int
	mtu, mss            int
	onLink              bool
	hop                 nextHop   // the next hop, unless the route is a multipath route
	hops                []nextHop // the next hops of a multipath route; nil for other routes
}

type nextHop struct {
	gateway netip.Addr
	index   int // of the interface
}

// listRoutes returns the routes of a protocol that the function keep accepts, of both families and all tables.
func listRoutes(ctx context.Context, protocol uint8, keep func(routeMessage) bool) ([]routeMessage, error) {
	var all []routeMessage
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		decode := func(body []byte) (routeMessage, bool) {
			r, ok := decodeRoute(body, family)
			if !ok { // for example, a kernel without IPv6 answers with the other families
				return r, false
			}
			ofProtocol := protocol == anyProtocol || r.protocol == protocol
			return r, ofProtocol && keep(r)
		}
		list, err := nldump.List(ctx, unix.RTM_GETROUTE, routesRequest(family, protocol), decode)
		if err != nil && !errors.Is(err, unix.EAFNOSUPPORT) {
			return nil, fmt.Errorf("listing routes: %w", explain(err))
		}
		all = append(all, list...)
	}
	return all, nil
}

// routesRequest returns the struct rtmsg that requests the routes of a protocol.
func routesRequest(family, protocol uint8) []byte {
	request := make([]byte, unix.SizeofRtMsg)
	request[routeFamilyAt] = family
	request[routeProtocolAt] = protocol
	return request
}

// decodeRoute reads the body of RTM_NEWROUTE. It returns false for a different family, and for an entry of the cache.
func decodeRoute(body []byte, family uint8) (routeMessage, bool) {
	if len(body) < unix.SizeofRtMsg || body[routeFamilyAt] != family {
		return routeMessage{}, false
	}
	flags := nldump.Uint32(body[routeFlagsAt:])
	r := routeMessage{
		tos:      body[routeTOSAt],
		table:    int(body[routeTableAt]),
		protocol: body[routeProtocolAt],
		kind:     body[routeKindAt],
		onLink:   flags&unix.RTNH_F_ONLINK != 0,
	}
	destination := netip.IPv6Unspecified()
	if family == unix.AF_INET {
		destination = netip.IPv4Unspecified()
	}
	for kind, value := range nldump.Attributes(body[unix.SizeofRtMsg:]) {
		switch kind {
		case unix.RTA_DST:
			destination, _ = netip.AddrFromSlice(value)
		case unix.RTA_PREFSRC:
			r.source = addrOf(value)
		case unix.RTA_GATEWAY:
			r.hop.gateway = addrOf(value)
		case unix.RTA_OIF:
			r.hop.index = intOf(value)
		case unix.RTA_MULTIPATH:
			r.hops = decodeHops(value)
		case unix.RTA_TABLE:
			r.table = intOf(value)
		case unix.RTA_PRIORITY:
			r.metric = intOf(value)
		case unix.RTA_METRICS:
			r.mtu = intOf(nldump.Attribute(value, unix.RTAX_MTU))
			r.mss = intOf(nldump.Attribute(value, unix.RTAX_ADVMSS))
		}
	}
	r.destination = netip.PrefixFrom(destination, int(body[routeBitsAt]))
	cached := flags&unix.RTM_F_CLONED != 0
	return r, r.destination.IsValid() && !cached
}

// decodeHops reads a list of struct rtnexthop, each with its attributes.
func decodeHops(data []byte) (hops []nextHop) {
	for len(data) >= unix.SizeofRtNexthop {
		length := int(binary.NativeEndian.Uint16(data))
		if length < unix.SizeofRtNexthop || length > len(data) {
			break
		}
		index := intOf(data[hopIndexAt:])
		attributes := data[unix.SizeofRtNexthop:length]
		gateway := nldump.Attribute(attributes, unix.RTA_GATEWAY)
		hops = append(hops, nextHop{gateway: addrOf(gateway), index: index})
		data = nldump.After(data, length)
	}
	return hops
}

// intOf decodes a 32-bit attribute. It returns zero if the value is too short.
func intOf(value []byte) int { return int(nldump.Uint32(value)) }
