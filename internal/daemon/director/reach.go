package director

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/reach"
	"github.com/haldir-lb/haldir/internal/linux/alarm"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// routeEvery is the delay between two lookups of the default routes. We poll because a host with a full Internet
	// routing table sees thousands of route changes a second.
	routeEvery = 2 * time.Second
	// routeShare limits the load if such a table has to be listed: we wait this many times as long as that took.
	routeShare = 100
	// trafficEvery replaces routeEvery while we sample the traffic. It's an odd time, because a proxy that can't reach a
	// backend only has a socket during its health checks, and we mustn't always look between two of them.
	trafficEvery = 1300 * time.Millisecond
)

// routePatience returns the patience for a vanished default route that lowers the priority. A master gives way later
// and recovers sooner than a backup. If both lose the route, or get it back, the VIP would otherwise move to whichever
// node notices last, or first.
func routePatience(master bool) track.Patience {
	const begin, lead = 2 * routeEvery, routeEvery + time.Second
	if master {
		return track.Patience{Begin: begin + lead}
	}
	return track.Patience{Begin: begin, End: lead}
}

// watchReach regularly reads the default routes and passes them to the loop, until ctx is canceled. While the nodes
// differ in a route or network, it also looks for traffic that uses it.
func (d *Director) watchReach(ctx context.Context) {
	timer := d.Pulse.Timer()
	defer timer.Stop()
	defer d.SampleTraffic(ctx, nil, nil)
	var c, sampled *config.Config
	var networks []netip.Prefix
	for d.do(ctx, func() { c = d.index.Config }) == nil {
		r := reach.Reading{Default: make(map[vrrp.Family]*netif.Route), Used: d.SampleTraffic(ctx, sampled, networks)}
		began := time.Now()
		for _, family := range []vrrp.Family{vrrp.IPv4, vrrp.IPv6} {
			route, err := d.Host.RouteTo(ctx, netif.RemoteAddress(family == vrrp.IPv6))
			if err == nil {
				r.Default[family] = &route
			} else if errors.Is(err, syscall.ENETUNREACH) { // a route that rejects the address is there on purpose
				r.Default[family] = nil
			}
		}
		r.Tables, _ = d.Host.SourceTables(ctx, c.VIPs()) // without them, only the main table is compared
		took, pause := time.Since(began), routeEvery
		err := d.do(ctx, func() {
			v := d.view(time.Now())
			r.Links = d.otherNetworks()
			d.reach.See(v.Now, v.Config, r, v.RoleOf, v.Alive())
			d.tracking.stale = d.tracking.stale || !maps.Equal(v.Reach.Lacks, d.reach.Lacks)
			switch {
			case !d.reach.InDoubt:
				sampled = nil
				return
			case sampled == nil:
				pause = 0 // we only see short connections from the first sample on
			default:
				pause = trafficEvery
			}
			sampled, networks = v.Config, nil
			for a := range d.links.addresses {
				networks = append(networks, a.Prefix)
			}
		})
		if err != nil {
			return // the director is exiting
		}
		if len(r.Tables) > 0 {
			pause = max(pause, routeShare*took)
		}
		if alarm.Sleep(ctx, timer, pause) != nil {
			return
		}
	}
}

// otherNetworks returns reach.Reading.Links. It leaves out what the config already says how to judge: the interfaces
// that it names, and all networks if it has real servers, whose checks show whether this node reaches them.
func (d *Director) otherNetworks() map[netip.Prefix]bool {
	c := d.index.Config
	all := make(map[netip.Prefix]bool)
	for a := range d.links.addresses {
		name := a.Interface
		if len(c.Services) == 0 && !hasRouter(c, name) && !hasForeignAddress(d.index, name) && !isTracked(c, name) {
			all[a.Prefix] = all[a.Prefix] || d.links.up[name]
		}
	}
	return all
}
