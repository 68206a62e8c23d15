package tcpconn

import (
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// LacksRoute reports whether this host could send from the local address of a connection, but has no route to its
// peer. A route that rejects the peer on purpose, as for a ban, is a route too.
func LacksRoute(c Connection) bool {
	if !HasLocalRoute(c.Local.Addr()) {
		return false // the kernel would report the same error for the source
	}
	from := &netlink.RouteGetOptions{SrcAddr: c.Local.Addr().AsSlice()}
	_, err := netlink.RouteGetWithOptions(c.Remote.Addr().AsSlice(), from)
	return errors.Is(err, unix.ENETUNREACH)
}

// HasLocalRoute reports whether the route to an address ends at this host.
func HasLocalRoute(address netip.Addr) bool {
	routes, _ := netlink.RouteGet(address.AsSlice()) // it fails if there is no route
	return len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL
}
