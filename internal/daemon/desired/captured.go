package desired

import (
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// capturingRoutes returns the configured routes that would break a real server's health checks. They'd give the checks
// a VIP as their source, and a server that has that VIP itself drops such packets. See config.Capture.
func capturingRoutes(c *config.Config) (all []netif.VirtualRoute) {
	for i := range c.VRRP {
		v := &c.VRRP[i]
		if len(v.Routes) == 0 {
			continue
		}
		for j := range c.Services {
			for _, capture := range c.Services[j].Captures(v) {
				all = slicesx.Include(all, netif.VirtualRoute(capture.Route))
			}
		}
	}
	return all
}
