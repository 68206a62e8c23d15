package doctor

import (
	"net/netip"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// maxRoutes caps the route lookups in each of the daemon's inspections. It applies separately to real servers and to
// the made-up clients that test packets come from.
const maxRoutes = 64

// Destinations returns the addresses whose routes Examine needs in Host.Ways: every real server except the node itself,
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

// ClientPortDestinations returns the addresses whose routes Inspect needs in Host.Ways. The daemon looks them up every
// few seconds, so unlike Destinations, this only includes the first real server for each VIP and port of a service.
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

// allNearbyClients returns the made-up client addresses near every VIP in the config (see nearbyClients), without
// duplicates. It stops once it has maxRoutes of them.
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
