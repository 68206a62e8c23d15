package config

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Capture is an IPv4 route that leads to a server, and whose source is a VIP that the server has too. The server drops
// packets from its own address, such as health checks.
type Capture struct {
	Route  Route
	Server netip.Addr
}

// Captures returns the servers of s for which the most specific route of v is such a route.
func (s *Service) Captures(v *VRRP) (all []Capture) {
	hasSource := func(r Route) bool { return r.Source.Is4() }
	if !s.ServersHaveVIP() || !slices.ContainsFunc(v.Routes, hasSource) {
		return nil
	}
	virtual := s.Addresses()
	for _, server := range s.RemoteServers() {
		matching := slicesx.Filter(v.Routes, func(r Route) bool {
			return r.Table == netif.MainTable && r.Destination.Contains(server.Address)
		})
		if len(matching) == 0 {
			continue
		}
		best := slices.MaxFunc(matching, func(a, b Route) int {
			return cmp.Or(cmp.Compare(a.Destination.Bits(), b.Destination.Bits()), cmp.Compare(b.Metric, a.Metric))
		})
		c := Capture{Route: best, Server: server.Address}
		if hasSource(best) && slices.Contains(virtual, best.Source) && !c.hostHasCloserRoute(s.Forward, v) {
			all = append(all, c)
		}
	}
	return all
}

// Bypass returns the route for only the server, without the source.
func (c Capture) Bypass() Route {
	r := c.Route
	r.Destination = netip.PrefixFrom(c.Server, c.Server.BitLen())
	r.Source = netip.Addr{}
	return r
}

// hostHasCloserRoute reports whether the config shows that the host reaches the server by a more specific route.
func (c Capture) hostHasCloserRoute(forward forwarding.Mode, v *VRRP) bool {
	isDefault := c.Route.Destination.Bits() <= 1 // or one of its halves
	isNeighbour := forward == forwarding.DR
	closer := func(p netip.Prefix) bool { return p.Contains(c.Server) && p.Bits() > c.Route.Destination.Bits() }
	alsoCloser := func(a ExtraAddress) bool { return closer(a.Prefix) }
	if isDefault && isNeighbour {
		return true
	}
	return slices.ContainsFunc(v.Addresses, closer) || slices.ContainsFunc(v.Also, alsoCloser)
}
