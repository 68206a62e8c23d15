package doctor

import (
	"net/netip"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// maxRoutes limits how many routes to real servers the daemon looks up in each inspection, and how many routes to
// made-up clients.
const maxRoutes = 64

// Destinations returns the addresses whose routes Examine has to know: every real server except the director itself,
// and the made-up clients that test packets may come from.
func Destinations(c *config.Config) []netip.Addr {
	if c == nil {
		return nil
	}
	all := allNearbyClients(c)
	for _, service := range c.Services {
		for _, real := range service.RemoteServers() {
			all = append(all, real.Address)
		}
	}
	return all
}

// ClientPortDestinations returns the addresses whose routes Inspect has to know. The daemon looks them up every few
// seconds, so unlike Destinations, this only includes the first real server of each listener.
func ClientPortDestinations(c *config.Config) []netip.Addr {
	var servers []netip.Addr
	for listen, s := range config.Listeners(c.Services) {
		if len(servers) == maxRoutes {
			break
		}
		if remote := s.At(listen).RemoteServers(); len(remote) > 0 {
			servers = slicesx.Include(servers, remote[0].Address)
		}
	}
	return append(servers, allNearbyClients(c)...)
}

// allNearbyClients returns the result of nearbyClients for all VIPs, without repetitions.
func allNearbyClients(c *config.Config) (all []netip.Addr) {
	for _, v := range c.Blocks() {
		for _, vip := range v.Placed() {
			if len(all) >= maxRoutes {
				return all
			}
			all = slicesx.Include(all, nearbyClients(vip.Prefix)...)
		}
	}
	return all
}
