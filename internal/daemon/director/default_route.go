package director

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/linux/alarm"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// routeEvery is the delay between two lookups of the default routes, and lostRouteEvery replaces it while one is
	// gone. We poll because a host with a full Internet routing table sees thousands of route changes a second.
	routeEvery     = 2 * time.Second
	lostRouteEvery = time.Second / 2
	// routeTimeout is how long a default route has to be gone before this node gives way. A DHCP client or a network
	// manager that reloads its config may remove the route for a few seconds.
	routeTimeout = 8 * time.Second
	// masterLead is how much later a master gives way, and how much sooner it recovers, than a backup. If both lose
	// the route, or get it back, the VIP would otherwise move to whichever node notices last, or first.
	masterLead = routeEvery + time.Second
	// followTimeout is how long after this node has given up a VIP a route that follows the VIP may disappear. It
	// covers the longest linger.
	followTimeout = 2 * time.Minute
)

// defaultRoutes holds what we know about this host's default routes, by IP family.
type defaultRoutes map[vrrp.Family]defaultRoute

// defaultRoute is the state of this host's default route in one IP family.
type defaultRoute struct {
	// last is the route as we last saw it. It's zero if this director never has, or if the route left with a VIP.
	last netif.Route
	gone bool
}

// watchDefaultRoutes regularly looks up the default routes and passes each change to the loop, until ctx is canceled.
func (d *Director) watchDefaultRoutes(ctx context.Context) {
	timer := d.Pulse.Timer()
	defer timer.Stop()
	seen := make(defaultRoutes)
	for {
		pause := routeEvery
		for _, family := range []vrrp.Family{vrrp.IPv4, vrrp.IPv6} {
			before := seen[family]
			found := before
			route, err := d.Host.RouteTo(ctx, netif.RemoteAddress(family == vrrp.IPv6))
			switch {
			case err == nil:
				found = defaultRoute{last: route}
			case errors.Is(err, syscall.ENETUNREACH): // a route that rejects the address is there on purpose
				found.gone = true
			}
			if found != before {
				if d.do(ctx, func() { found = d.recordDefaultRoute(family, found) }) != nil {
					return // the director is exiting
				}
				seen[family] = found
			}
			if found.isLost() {
				pause = lostRouteEvery
			}
		}
		if alarm.Sleep(ctx, timer, pause) != nil {
			return
		}
	}
}

// routePatience returns how long a lost default route is ignored, and how long it still counts once it's back.
func routePatience(master bool) track.Patience {
	if master {
		return track.Patience{Begin: routeTimeout + masterLead}
	}
	return track.Patience{Begin: routeTimeout, End: masterLead}
}

// isLost reports whether this host had the route and no longer does.
func (r defaultRoute) isLost() bool { return r.gone && r.last.Interface != "" }

// recordDefaultRoute records that a default route has appeared, changed or vanished, and returns its new state.
func (d *Director) recordDefaultRoute(family vrrp.Family, route defaultRoute) defaultRoute {
	if route.gone && leftWithVIP(d.view(time.Now()), route.last) {
		route.last = netif.Route{}
	}
	d.tracking.routes[family] = route
	d.tracking.stale = true
	return route
}

// leftWithVIP reports whether a vanished route may only exist on the master. That takes a VIP that this node has
// recently given up, and something that ties the route to it: the route's source address, or routes, units or hooks in
// the config.
func leftWithVIP(v nodeview.View, route netif.Route) bool {
	return slices.ContainsFunc(v.Routers, func(router config.VRRP) bool {
		role := v.Roles[router.Name]
		if role.State == vrrp.Master || v.Now.Sub(role.Since) > followTimeout {
			return false
		}
		group := v.Config.GroupOf(router.Name)
		hasHooks := router.Notify != nil || router.Move != nil || (group != nil && group.Notify != nil)
		changesRouting := len(router.Routes) > 0 || len(router.Rules) > 0 || len(router.Units) > 0
		return hasHooks || changesRouting || slices.Contains(router.VIPs(), route.Source)
	})
}

// findDefaultRouteLack returns a lack if this host has lost the default route through one of v's interfaces, in an IP
// family in which v has VIPs. It's minor, because we can't tell whether any clients are behind a router.
func (h *hostFacts) findDefaultRouteLack(v *config.VRRP) track.Lack {
	for _, family := range []vrrp.Family{vrrp.IPv4, vrrp.IPv6} {
		route := h.routes[family]
		if !route.isLost() || !hasVIPs(v, family) {
			continue
		}
		if slices.Contains(v.Interfaces(), route.last.Interface) {
			what := "the " + family.String() + " default route is gone"
			return track.Lack{What: what, Minor: true, DefaultRoute: family}
		}
	}
	return track.Lack{}
}

// isRouteBack reports whether l, the lack of a default route, has ended. A new director has never seen the route, so it
// needs this to keep the lack that the previous one found.
func (h *hostFacts) isRouteBack(v *config.VRRP, l track.Lack) bool {
	route, known := h.routes[l.DefaultRoute]
	return (known && !route.gone) || !hasVIPs(v, l.DefaultRoute)
}

// hasVIPs reports whether a block has a VIP in an IP family.
func hasVIPs(v *config.VRRP, family vrrp.Family) bool {
	return slices.ContainsFunc(v.VIPs(), func(vip netip.Addr) bool { return vrrp.FamilyOf(vip) == family })
}

// withoutDefaultRoute returns the lack of each block that counts and is about a default route, by block name.
func (l lackRecords) withoutDefaultRoute() map[string]string {
	all := make(map[string]string)
	for name, record := range l {
		if record.Counts() && record.DefaultRoute != 0 {
			all[name] = record.What
		}
	}
	return all
}
