package desired

import (
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// bypassMetric lets the host's own route to a server win.
const bypassMetric = 1 << 16

// withBypasses keeps routes from making a virtual address the source of packets to a server that has it too. The
// further routes come first, so that no check is lost.
func withBypasses(c *config.Config, routes []netif.VirtualRoute) (all []netif.VirtualRoute) {
	configured := slicesx.Map(routes, func(r netif.VirtualRoute) config.Route { return config.Route(r) })
	for i := range c.Services {
		for _, capture := range c.Services[i].Captures(configured) {
			if capture.OnLink() {
				bypass := netif.VirtualRoute(capture.Bypass())
				bypass.Metric = bypassMetric
				all = slicesx.Include(all, bypass)
			}
		}
	}
	return append(all, routes...)
}
