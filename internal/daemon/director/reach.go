package director

import (
	"context"
	"errors"
	"net/netip"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/reach"
	"github.com/haldir-lb/haldir/internal/linux/alarm"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// routeEvery is the delay between two lookups of the default routes. We poll because a host with a full Internet
	// routing table sees thousands of route changes a second.
	routeEvery = 2 * time.Second
	// routeShare limits the load if such a table has to be listed: we wait this many times as long as that took.
	routeShare = 100
)

// watchReach regularly reads the default routes and passes them to the loop, until ctx is canceled.
func (d *Director) watchReach(ctx context.Context) {
	timer := d.Pulse.Timer()
	defer timer.Stop()
	var c *config.Config
	for d.do(ctx, func() { c = d.index.Config }) == nil {
		began := time.Now()
		r := reach.Reading{Default: make(map[vrrp.Family]bool)}
		for _, family := range []vrrp.Family{vrrp.IPv4, vrrp.IPv6} {
			_, err := d.Host.RouteTo(ctx, netif.RemoteAddress(family == vrrp.IPv6))
			if err == nil || errors.Is(err, syscall.ENETUNREACH) { // a route that rejects the address is there on purpose
				r.Default[family] = err == nil
			}
		}
		r.Tables, _ = d.Host.SourceTables(ctx, c.VIPs()) // without them, only the main table is compared
		pause := routeEvery
		if len(r.Tables) > 0 {
			pause = max(pause, routeShare*time.Since(began))
		}
		_ = d.do(ctx, func() { // only fails if the director is exiting
			v := d.view(time.Now())
			r.Links = d.otherNetworks()
			d.reach.See(v.Now, v.Config, r, func(block *config.VRRP) bool { return v.RoleOf(block).Holds() })
		})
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
