package netif

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Route is a next hop and its properties.
type Route struct {
	Gateway   netip.Addr `json:"gateway"` // the zero value if the destination is on the link
	Interface string     `json:"interface"`
	Source    netip.Addr `json:"source"`        // preferred; may be the zero value
	Metric    int        `json:"metric"`        // the lower one wins
	MTU       int        `json:"mtu,omitempty"` // zero if the route has none
	MSS       int        `json:"mss,omitempty"` // advertised to TCP peers; zero if the route has none
	Local     bool       `json:"local"`         // the destination is this host itself
}

// String returns "via 192.0.2.1 on eth0", "on link eth0", or an empty text for the zero Route.
func (r Route) String() string {
	switch {
	case r.Gateway.IsValid():
		return "via " + r.Gateway.String() + " on " + r.Interface
	case r.Interface != "":
		return "on link " + r.Interface
	}
	return ""
}

// DefaultRoutes reads the default routes of both families from the main table, the preferred
// ones first. It returns one Route for each next hop.
func DefaultRoutes(ctx context.Context) ([]Route, error) {
	list, err := listRoutes(ctx, anyProtocol, func(r routeMessage) bool {
		isDefault := r.kind == unix.RTN_UNICAST && r.destination.Bits() == 0
		return isDefault && r.table == MainTable
	})
	if err != nil {
		return nil, fmt.Errorf("reading default routes: %w", err)
	}
	names := linkNames{}
	var routes []Route
	for _, r := range list {
		hops := r.hops
		if len(hops) == 0 {
			hops = []nextHop{r.hop}
		}
		for _, hop := range hops {
			routes = append(routes, Route{
				Gateway:   hop.gateway,
				Interface: names.of(hop.index),
				Source:    r.source,
				Metric:    r.metric,
				MTU:       r.mtu,
				MSS:       r.mss,
			})
		}
	}
	slices.SortStableFunc(routes, func(a, b Route) int {
		return cmp.Compare(a.Metric, b.Metric)
	})
	return routes, nil
}

// prefixOf converts a network, and returns the zero value for nil. The netlink library uses a 16-byte address for
// 0.0.0.0/0.
func prefixOf(n *net.IPNet) netip.Prefix {
	if n == nil {
		return netip.Prefix{}
	}
	addr, _ := netip.AddrFromSlice(n.IP)
	if len(n.Mask) == net.IPv4len {
		addr = addr.Unmap()
	}
	bits, _ := n.Mask.Size()
	return netip.PrefixFrom(addr, bits)
}

// RouteTo returns the route that the kernel would use for packets to dst, from the address source unless that is the
// zero value. It returns an error if there is no route.
func RouteTo(ctx context.Context, dst, source netip.Addr) (Route, error) {
	if err := ctx.Err(); err != nil {
		return Route{}, fmt.Errorf("looking up the route to %s: %w", dst, err)
	}
	return routeTo(linkNames{}, dst, source)
}

func routeTo(names linkNames, dst, source netip.Addr) (Route, error) {
	list, err := netlink.RouteGetWithOptions(dst.AsSlice(), &netlink.RouteGetOptions{SrcAddr: source.AsSlice()})
	if err == nil && len(list) == 0 {
		err = errors.New("the kernel returned none")
	}
	if err != nil {
		return Route{}, fmt.Errorf("looking up the route to %s: %w", dst, err)
	}
	r := list[0]
	return Route{
		Gateway:   addrOf(r.Gw),
		Interface: names.of(r.LinkIndex),
		Source:    addrOf(r.Src),
		Metric:    r.Priority,
		Local:     r.Type == unix.RTN_LOCAL,
	}, nil
}

// ReplyWays returns the routes that the kernel would use for replies from an address of this
// host to clients, considering all rules and tables. The zero Route means that some clients
// are unreachable.
func (RealServer) ReplyWays(ctx context.Context, from netip.Addr) ([]Route, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("looking up the routes of replies from %s: %w", from, err)
	}
	names := linkNames{}
	var routes []Route
	for _, client := range sampleClients(from.Is6()) {
		route, err := routeTo(names, client, from)
		if err != nil && !noRoute(err) {
			return nil, err
		}
		if !slices.Contains(routes, route) {
			routes = append(routes, route)
		}
	}
	return routes, nil
}

// RemoteAddress returns an address that only the default route leads to, for use with RouteTo.
func RemoteAddress(ipv6 bool) netip.Addr { return sampleClients(ipv6)[0] }

// sampleClients returns addresses that stand for all clients. No network uses them: RFC 2544 and RFC 5180 reserve
// them for benchmarks. It returns several, so that lookups can find the different next hops of a multipath route.
func sampleClients(ipv6 bool) []netip.Addr {
	var all []netip.Addr
	for i := range 8 {
		client := fmt.Sprintf("198.18.%d.1", i)
		if ipv6 {
			client = fmt.Sprintf("2001:2:0:%d::1", i)
		}
		all = append(all, netip.MustParseAddr(client))
	}
	return all
}

// noRoute reports whether an error of the kernel means that there is no route.
func noRoute(err error) bool {
	unreachable := errors.Is(err, unix.ENETUNREACH) || errors.Is(err, unix.EHOSTUNREACH)
	prohibited := errors.Is(err, unix.EACCES)
	blackhole := errors.Is(err, unix.EINVAL)
	return unreachable || prohibited || blackhole
}

// linkNames holds the names of interfaces by index. It reads only those that are needed.
type linkNames map[int]string

// of returns the name of an interface, or an empty string if the interface is gone.
func (n linkNames) of(index int) string {
	if name, known := n[index]; known {
		return name
	}
	if link, err := netlink.LinkByIndex(index); err == nil {
		n[index] = link.Attrs().Name
	}
	return n[index]
}

func addrOf(ip net.IP) netip.Addr {
	addr, _ := netip.AddrFromSlice(ip)
	return addr.Unmap()
}
