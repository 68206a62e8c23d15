package config

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Capture is an IPv4 route that leads to a server, and whose source is a virtual address of that server. The server
// drops packets from its own address, such as health checks.
type Capture struct {
	Route  Route
	Server netip.Addr
}

// Captures returns the servers of s for which the most specific of the routes is such a route.
func (s *Service) Captures(routes []Route) (all []Capture) {
	hasSource := func(r Route) bool { return r.Source.Is4() }
	if !s.ServersHaveVIP() || !slices.ContainsFunc(routes, hasSource) {
		return nil
	}
	virtual := s.Addresses()
	for _, server := range s.RemoteServers() {
		matching := slicesx.Filter(routes, func(r Route) bool {
			return r.Table == netif.MainTable && r.Destination.Contains(server.Address)
		})
		if len(matching) == 0 {
			continue
		}
		best := slices.MaxFunc(matching, func(a, b Route) int {
			return cmp.Or(cmp.Compare(a.Destination.Bits(), b.Destination.Bits()), cmp.Compare(b.Metric, a.Metric))
		})
		if hasSource(best) && slices.Contains(virtual, best.Source) {
			all = append(all, Capture{Route: best, Server: server.Address})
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

// OnLink reports whether the route is for the network of its source. In any other case, the host may well have a more
// specific route to the server, which Bypass would overrule.
func (c Capture) OnLink() bool {
	const widest = 16 // wider routes are usually for several networks
	to := c.Route.Destination
	return !c.Route.Gateway.IsValid() && to.Contains(c.Route.Source) && to.Bits() >= widest
}
