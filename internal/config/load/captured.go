package load

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// warnCaptures warns of a route whose source a real server cannot answer, unless the master bypasses it by itself.
func (doc *document) warnCaptures(b *vrrpBlock) {
	if len(b.routes) == 0 {
		return
	}
	warned := map[config.Route]bool{}
	for _, s := range doc.services {
		for _, c := range s.Captures(b.Routes) {
			isDefault := c.Route.Destination.Bits() <= 1 // or one of its halves
			isNeighbour := s.Forward == forwarding.DR
			hasCloserRoute := (isDefault && isNeighbour) || b.hasCloserNetwork(c)
			if c.OnLink() || hasCloserRoute || warned[c.Route] {
				continue
			}
			warned[c.Route] = true
			remedy := fmt.Sprintf("add a route without src for each such server, as in %q", c.Bypass().Text())
			if c.Route.Destination.IsSingleIP() {
				remedy = "remove src"
			}
			f, _ := slicesx.Find(b.routes, func(f listed[config.Route]) bool { return f.parsed == c.Route })
			doc.report.warn(f.place, problem{
				message: fmt.Sprintf("if the master reaches real server %s by this route, its checks fail, "+
					"because that server has %s too: %s", c.Server, c.Route.Source, remedy),
			})
		}
	}
}

// hasCloserNetwork reports whether the network of a virtual address has the server, and is narrower than the route.
func (b *vrrpBlock) hasCloserNetwork(c config.Capture) bool {
	return slices.ContainsFunc(b.allVIPs, func(f listed[config.ExtraAddress]) bool {
		network := f.parsed.Prefix
		return network.Contains(c.Server) && network.Bits() > c.Route.Destination.Bits()
	})
}
