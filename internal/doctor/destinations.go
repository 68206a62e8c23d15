package doctor

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// maxRoutes caps the route lookups in each of the daemon's inspections. It applies separately to real servers and to
// the made-up clients that test packets come from.
const maxRoutes = 64

// Destinations returns the routes that Examine needs in Host.Ways: those to every real server except the node itself,
// and to the made-up clients that test packets may come from.
func Destinations(c *config.Config) []facts.Way {
	if c == nil {
		return nil
	}
	all := allNearbyClients(c)
	for _, service := range c.Services {
		for _, real := range service.RemoteServers() {
			all = append(all, facts.Way{To: real.Address})
		}
	}
	return all
}

// ClientPortDestinations returns the routes that Inspect needs in Host.Ways. The daemon looks them up every
// few seconds, so unlike Destinations, this only includes the first real server for each VIP and port of a service.
func ClientPortDestinations(c *config.Config) []facts.Way {
	var servers []facts.Way
	for listen, s := range config.Listeners(c.Services) {
		if len(servers) == maxRoutes {
			break
		}
		if remote := s.At(listen).RemoteServers(); len(remote) > 0 {
			servers = slicesx.Include(servers, facts.Way{To: remote[0].Address})
		}
	}
	return append(servers, allNearbyClients(c)...)
}

// allNearbyClients returns the ways from every VIP in the config to the made-up clients near it (see nearbyClients),
// one for each client. It stops once it has maxRoutes of them.
func allNearbyClients(c *config.Config) (all []facts.Way) {
	for _, v := range c.Blocks() {
		for _, vip := range v.Placed() {
			if len(all) >= maxRoutes {
				return all
			}
			for _, client := range nearbyClients(vip.Prefix) {
				if !slices.ContainsFunc(all, func(w facts.Way) bool { return w.To == client }) {
					all = append(all, facts.Way{From: vip.Prefix.Addr(), To: client})
				}
			}
		}
	}
	return all
}
