package director

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/linger"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// countByRouter counts the open TCP connections to the given routers' VIPs, both to local servers and through IPVS, by
// router name. It must not run on the loop.
func countByRouter(
	ctx context.Context, host apply.Host, c *config.Config, routers []config.VRRP,
) (map[string]linger.Open, error) {
	counts := make(map[string]linger.Open)
	routerAt := make(map[netip.Addr]string)
	services := make(map[netip.Addr]relay.Ports)
	for _, router := range routers {
		counts[router.Name] = linger.Open{Balanced: make(map[string]int), Translated: make(map[netip.Addr]int)}
		for _, ip := range router.VIPs() {
			routerAt[ip] = router.Name
			services[ip] = desired.ServicePorts(c.Services, ip)
		}
	}
	local, err := localConnections(host, services)
	if err != nil {
		return nil, err
	}
	for _, connection := range local {
		if len(c.OwnServers) > 0 && connection.Remote.Addr() == connection.Local.Addr() {
			continue // a program that uses a service: it either stays with this node's server, or IPVS counts it
		}
		name := routerAt[connection.Local.Addr()]
		open := counts[name]
		open.Local++
		counts[name] = open
	}

	live, err := readCounters(ctx, host, serviceKeys(c.Services))
	if err != nil {
		return nil, err
	}
	for listen, s := range config.Listeners(c.Services) {
		open, wanted := counts[s.Router(listen)]
		if wanted && desired.ProtocolOf(s) == ipvsctl.TCP {
			service, _ := live.Find(desired.ServiceKey(*s, listen))
			open.Balanced[s.Name] += int(desired.TCPTraffic(service).Open)
			for _, dest := range service.Dests {
				if s.SNAT() {
					open.Translated[dest.Key.Address] += int(dest.ActiveConns)
				}
			}
		}
	}
	return counts, nil
}

// localConnections lists the TCP connections to local servers on the VIPs that are the keys of services. It leaves out
// the ports listed for each VIP, which belong to IPVS.
func localConnections(host apply.Host, services map[netip.Addr]relay.Ports) ([]tcpconn.Connection, error) {
	open, err := host.OpenConnections(slices.Collect(maps.Keys(services)))
	ofIPVS := func(c tcpconn.Connection) bool { return services[c.Local.Addr()].HasTCP(c.Local.Port()) }
	return slices.DeleteFunc(open, ofIPVS), err
}

// readCounters reads the counters of the given IPVS services. With no keys it doesn't ask the kernel, so it also works
// on a host without ip_vs.
func readCounters(ctx context.Context, host apply.Host, keys []ipvsctl.ServiceKey) (ipvsctl.LiveTable, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, kernelTimeout)
	defer cancel()
	return host.Counters(ctx, keys)
}
