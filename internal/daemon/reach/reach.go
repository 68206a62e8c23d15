// Package reach works out which networks and default routes this host has for serving clients. It doesn't judge them,
// because only the comparison with the other nodes shows whether one is missing; see eligibility.Facts.Hindrances.
package reach

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// LostAfter is how long a route or a carrier has to be gone before we report that. A DHCP client or a network manager
	// that reloads its config may remove either for a few seconds.
	LostAfter = 6 * time.Second
	// maxNetworks limits the list in a status message.
	maxNetworks = 32
)

// Reading is the state of this host's network at one moment.
type Reading struct {
	// Default says whether the host has a default route. An IP family has no entry if that's unknown.
	Default map[vrrp.Family]bool
	Tables  []netif.SourceTable
	// Links says, for each of the host's own addresses that's worth comparing, whether its interface has a carrier.
	Links map[netip.Prefix]bool
}

// Findings is what this node reports. Its maps and slices are never modified.
type Findings struct {
	Networks []peermsg.Network
	Routes   map[string]peermsg.Routes // by block name
	// Vanished names a default route that this director has seen and that's now gone, by block name.
	Vanished map[string]string
}

// Watch turns readings into findings. The zero value is ready to use.
type Watch struct {
	Findings
	workedAt map[way]time.Time // zero for a way that has never worked
}

// way is a block's default route or a network.
type way struct {
	block, route string
	address      netip.Prefix
}

// See updates w.Findings. holds reports whether this node holds a block's VIPs.
func (w *Watch) See(now time.Time, c *config.Config, r Reading, holds func(*config.VRRP) bool) {
	before, reported := w.workedAt, w.Routes
	w.workedAt = make(map[way]time.Time, len(before))
	isLost := func(key way, works bool) bool {
		w.workedAt[key] = before[key]
		if works {
			w.workedAt[key] = now
		}
		return now.Sub(w.workedAt[key]) >= LostAfter
	}
	w.Findings = Findings{Routes: make(map[string]peermsg.Routes), Vanished: make(map[string]string)}
	for _, address := range slices.SortedFunc(maps.Keys(r.Links), netip.Prefix.Compare) {
		up := r.Links[address]
		if lost := isLost(way{address: address}, up); (up || lost) && len(w.Networks) < maxNetworks {
			w.Networks = append(w.Networks, peermsg.Network{Address: address, Down: lost})
		}
	}

	onlyMasterKnows := slices.ContainsFunc(c.VRRP, func(v config.VRRP) bool {
		return c.MayStartServers(v) || len(v.Routes) > 0 || len(v.Rules) > 0 || v.Move != nil
	})
	for i := range c.VRRP {
		v := &c.VRRP[i]
		var have, lack []string
		routes := r.routesOf(v)
		for _, name := range slices.Sorted(maps.Keys(routes)) {
			key := way{block: v.Name, route: name}
			if routes[name] {
				have = append(have, name)
			}
			// If the route may arrive with the VIP, its time only starts at a takeover. But once it has been missing on the
			// master, it stays missing until we see it.
			mayArrive := onlyMasterKnows && !holds(v) && !reported[v.Name].LostRoutes.Has(name)
			if isLost(key, routes[name] || mayArrive) {
				lack = append(lack, name)
				if !before[key].IsZero() && !onlyMasterKnows {
					w.Vanished[v.Name] = name
				}
			}
		}
		w.Routes[v.Name] = peermsg.Routes{
			DefaultRoutes: hindrance.NamesOf(have...),
			LostRoutes:    hindrance.NamesOf(lack...),
		}
	}
}

// routesOf returns whether this host has each default route that replies from a block's VIPs may need, by its name.
func (r Reading) routesOf(v *config.VRRP) map[string]bool {
	routes := make(map[string]bool)
	vips := v.VIPs()
	for family, inMain := range r.Default {
		own := slicesx.Filter(vips, func(vip netip.Addr) bool { return vrrp.FamilyOf(vip) == family })
		tables := slicesx.Filter(r.Tables, func(t netif.SourceTable) bool { return slices.ContainsFunc(own, t.From.Contains) })
		inTable := slices.ContainsFunc(tables, func(t netif.SourceTable) bool { return t.HasDefault })
		if len(own) > 0 {
			routes[family.String()+" default route"] = inMain || inTable
		}
		if len(tables) > 0 {
			routes[family.String()+" default route in the VIP's routing table"] = inTable
		}
	}
	return routes
}
