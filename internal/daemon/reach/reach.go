// Package reach works out which default routes and networks, or ways, this host has for serving clients, and whether a
// way that some node lacks matters. The comparison with the other nodes is up to eligibility.Facts.Hindrances.
package reach

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// LostAfter is how long a route or a carrier has to be gone before we report that. A DHCP client or a network manager
	// that reloads its config may remove either for a few seconds.
	LostAfter = 6 * time.Second
	// followTime is how long a route that follows the VIP may outlast it.
	followTime = 2 * time.Minute
	// maxNetworks limits the list in a status message.
	maxNetworks = 32
)

// Reading is the state of this host's network at one moment.
type Reading struct {
	// Default holds the host's default routes, with nil for one that it lacks. An IP family has no entry if that's unknown.
	Default map[vrrp.Family]*netif.Route
	Tables  []netif.SourceTable
	// Links says, for each of the host's own addresses that's worth comparing, whether its interface has a carrier.
	Links map[netip.Prefix]bool
	// Used names the ways in which traffic has been seen since the last reading; see Sampler.
	Used []string
}

// Findings is what this node reports. Its maps and slices are never modified.
type Findings struct {
	Networks []peermsg.Network
	Routes   map[string]peermsg.Routes // by block name
	// Lacks has an entry for each block with a vanished route. Its What is only set if no other node says whether it has
	// that route, because a lower priority is then the only way to move the VIP.
	Lacks map[string]track.Lack
}

// Watch turns readings into findings. The zero value is ready to use.
type Watch struct {
	Findings
	// InDoubt is true if the nodes differ in a way that no traffic is known to use.
	InDoubt bool
	history map[way]history
}

// way is a block's default route or a network.
type way struct {
	block   string
	route   route
	address netip.Prefix
}

// route is the default route of an IP family, either in any table or in the one that a rule selects for the VIPs.
type route struct {
	family   vrrp.Family
	ownTable bool
}

func (r route) String() string {
	if r.ownTable {
		return r.family.String() + " default route in the VIP's routing table"
	}
	return r.family.String() + " default route"
}

// history is what we remember about a way.
type history struct {
	workedAt  time.Time // zero if it has never worked
	forVIPs   bool      // it last went through a VIP's interface, or was in the VIP's own table
	fromVIP   bool      // its source address was a VIP, so the kernel removes it with that VIP
	lost      bool      // it has been missing for LostAfter
	permanent bool      // it has been there long after the VIP left
}

// Resume restores the vanished routes of the director that this one replaces.
func (w *Watch) Resume(saved map[string]track.Lack) {
	w.history, w.Lacks = make(map[way]history), make(map[string]track.Lack)
	for block, lack := range saved {
		if lack.DefaultRoute != 0 {
			w.Lacks[block] = lack
			for _, ownTable := range []bool{false, true} {
				w.history[way{block: block, route: route{lack.DefaultRoute, ownTable}}] = history{forVIPs: true, lost: true}
			}
		}
	}
}

// See updates w.Findings. peers holds the other nodes' recent messages.
func (w *Watch) See(
	now time.Time, c *config.Config, r Reading, roleOf func(*config.VRRP) desired.Role, peers []peermsg.Peer,
) {
	before, reported := w.history, w.Findings
	w.history = make(map[way]history, len(before))
	w.Findings = Findings{Routes: make(map[string]peermsg.Routes), Lacks: make(map[string]track.Lack)}
	others := make(ways)
	for _, p := range peers {
		others.addNetworks(p.Networks)
		for _, router := range p.Routers {
			others.addRoutes(router.Routes)
		}
	}
	// A way stays in use until it works on both nodes again, so that this survives the restart of either one.
	known := maps.Clone(others)
	known.addFindings(reported)
	isUsed := func(name string) bool {
		if known[name].lost {
			return known[name].used || slices.Contains(r.Used, name)
		}
		return known[name].used && !others[name].works
	}

	for _, address := range slices.SortedFunc(maps.Keys(r.Links), netip.Prefix.Compare) {
		key, up := way{address: address}, r.Links[address]
		w.history[key] = before[key]
		if up {
			w.history[key] = history{workedAt: now}
		}
		if lost := w.history[key].isLost(now); (up || lost) && len(w.Networks) < maxNetworks {
			used := isUsed(address.Masked().String())
			w.Networks = append(w.Networks, peermsg.Network{Address: address, Down: lost, Used: used})
		}
	}

	routeMayFollow := slices.ContainsFunc(c.VRRP, func(v config.VRRP) bool {
		return c.MayStartServers(v) || len(v.Routes) > 0 || len(v.Rules) > 0 || v.Move != nil
	})
	for i := range c.VRRP {
		v := &c.VRRP[i]
		role := roleOf(v)
		var have, lost, used, vanished []string
		for _, found := range r.routesOf(v) {
			key, name := way{block: v.Name, route: found.route}, found.String()
			h := before[key]
			switch {
			case found.exists:
				have = append(have, name)
				longAfterVIP := !role.Holds() && !role.Since.IsZero() && now.Sub(role.Since) > followTime
				h = history{workedAt: now, forVIPs: found.forVIPs, fromVIP: found.fromVIP, permanent: h.permanent || longAfterVIP}
			// If the route may arrive with the VIP, its time only starts at a takeover. But once it has been missing on the
			// master, it stays missing until we see it.
			case (routeMayFollow || h.fromVIP) && !h.permanent && !role.Holds() && !h.lost:
				h = history{workedAt: now, fromVIP: h.fromVIP}
			case h.isLost(now):
				h.lost = true
				lost = append(lost, name)
			}
			w.history[key] = h
			if isUsed(name) {
				used = append(used, name)
			}
			if h.lost && h.forVIPs {
				vanished = append(vanished, name)
				lack := track.Lack{Minor: true, DefaultRoute: found.family}
				if !others[name].works && !others[name].lost {
					lack.What = "the " + name + " is gone"
				}
				if w.Lacks[v.Name].What == "" {
					w.Lacks[v.Name] = lack
				}
			}
		}
		w.Routes[v.Name] = peermsg.Routes{
			DefaultRoutes:  hindrance.NamesOf(have...),
			LostRoutes:     hindrance.NamesOf(lost...),
			UsedRoutes:     hindrance.NamesOf(used...),
			VanishedRoutes: hindrance.NamesOf(vanished...),
		}
	}
	others.addFindings(w.Findings)
	w.InDoubt = slices.Contains(slices.Collect(maps.Values(others)), state{works: true, lost: true})
}

func (h history) isLost(now time.Time) bool { return now.Sub(h.workedAt) >= LostAfter }

// ways sums up what several nodes report about each way, by its name.
type ways map[string]state

// state says whether a way works on any node, is lost on any, and is known to be used.
type state struct{ works, lost, used bool }

func (w ways) add(s state, names ...string) {
	for _, name := range names {
		w[name] = state{w[name].works || s.works, w[name].lost || s.lost, w[name].used || s.used}
	}
}

func (w ways) addNetworks(all []peermsg.Network) {
	for _, n := range all {
		w.add(state{works: !n.Down, lost: n.Down, used: n.Used}, n.Address.Masked().String())
	}
}

func (w ways) addRoutes(r peermsg.Routes) {
	w.add(state{works: true}, r.DefaultRoutes.All()...)
	w.add(state{lost: true}, r.LostRoutes.All()...)
	w.add(state{used: true}, r.UsedRoutes.All()...)
}

func (w ways) addFindings(f Findings) {
	w.addNetworks(f.Networks)
	for _, r := range f.Routes {
		w.addRoutes(r)
	}
}

// foundRoute is the state of a route in one reading.
type foundRoute struct {
	route
	exists, forVIPs, fromVIP bool // see history
}

// routesOf returns the state of each default route that replies from a block's VIPs may need.
func (r Reading) routesOf(v *config.VRRP) (all []foundRoute) {
	vips := v.VIPs()
	for _, family := range slices.Sorted(maps.Keys(r.Default)) {
		own := slicesx.Filter(vips, func(vip netip.Addr) bool { return vrrp.FamilyOf(vip) == family })
		tables := slicesx.Filter(r.Tables, func(t netif.SourceTable) bool { return slices.ContainsFunc(own, t.From.Contains) })
		inTable := slices.ContainsFunc(tables, func(t netif.SourceTable) bool { return t.HasDefault })
		main := r.Default[family]
		if len(own) > 0 {
			forVIPs := main != nil && slices.Contains(v.Interfaces(), main.Interface)
			fromVIP := main != nil && slices.Contains(own, main.Source)
			all = append(all, foundRoute{route{family, false}, main != nil || inTable, forVIPs, fromVIP})
		}
		if len(tables) > 0 {
			all = append(all, foundRoute{route: route{family, true}, exists: inTable, forVIPs: true})
		}
	}
	return all
}
