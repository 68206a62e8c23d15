package desired

import (
	"cmp"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// HeldAddresses returns all VIPs that move with a virtual router, each with its interface. The advertised ones come
// first.
func HeldAddresses(v config.VRRP) []netif.Address {
	return slicesx.Map(v.Placed(), func(e config.ExtraAddress) netif.Address { return HeldAddress(v, e) })
}

// HeldAddress returns a VIP together with the interface that it goes on. If the router has a virtual MAC address, that
// interface replaces the router's own, but only for VIPs of the same IP family.
func HeldAddress(v config.VRRP, e config.ExtraAddress) netif.Address {
	ifname := cmp.Or(e.Interface, v.Interface)
	link, hasLink := VirtualLink(v)
	if hasLink && ifname == v.Interface && e.Prefix.Addr().Is6() == link.IPv6 {
		ifname = link.Name
	}
	return netif.Address{Interface: ifname, Prefix: e.Prefix}
}

// attributes returns the label, scope and similar options of a router's VIPs. It omits VIPs that have none.
func attributes(v config.VRRP) map[netif.Address]netif.Attributes {
	all := make(map[netif.Address]netif.Attributes)
	for _, e := range slices.Concat(v.Attributes, v.Also) {
		attrs := netif.Attributes{Label: e.Label, Scope: e.Scope, Broadcast: e.Broadcast}
		if attrs != (netif.Attributes{}) {
			all[HeldAddress(v, e)] = attrs
		}
	}
	for _, a := range HeldAddresses(v) {
		// The route to the network stays on the parent interface.
		if link, ok := VirtualLink(v); ok && a.Interface == link.Name {
			attrs := all[a]
			attrs.NoRoute = true
			all[a] = attrs
		}
	}
	return all
}

// senders returns the interfaces that carry adverts, status messages or the connection sync. A node picks the source
// itself for the messages that it sends on the other interfaces with VIPs.
func senders(c *config.Config) (all []string) {
	for i := range c.VRRP {
		all = slicesx.Include(all, c.VRRP[i].Interface)
	}
	if c.Sync != nil {
		all = slicesx.Include(all, c.Sync.Interface)
	}
	return all
}

// Routing returns the routes and rules that move with a virtual router.
func Routing(v config.VRRP) netif.Routing {
	return netif.Routing{
		Routes: slicesx.Map(v.Routes, func(r config.Route) netif.VirtualRoute { return netif.VirtualRoute(r) }),
		Rules:  slicesx.Map(v.Rules, func(r config.Rule) netif.VirtualRule { return netif.VirtualRule(r) }),
	}
}

// VirtualLink returns the interface that carries a router's virtual MAC address, or false if it has none. v must come
// from Config.Routers.
func VirtualLink(v config.VRRP) (netif.VirtualLink, bool) {
	if !v.VMAC || len(v.Addresses) == 0 {
		return netif.VirtualLink{}, false
	}
	ipv6 := v.Addresses[0].Addr().Is6()
	return netif.NewVirtualLink(v.Interface, v.RouterID, ipv6), true
}

// addLink adds the interface that carries a router's virtual MAC address, if it has one. The interface is up while this
// node holds the VIPs. After a reload, a removed router that's still handing over may share it with its replacement.
func (d *State) addLink(v config.VRRP, role Role) {
	link, hasLink := VirtualLink(v)
	stopped := role.Reason == vrrp.ReasonShutdown && !role.Holds()
	if !hasLink || !v.RunsHere() || stopped {
		return
	}
	link.Up = role.Holds()
	link.Muted = !role.Release.Announced.IsZero()
	i := slices.IndexFunc(d.Links, func(l netif.VirtualLink) bool {
		return l.Name == link.Name
	})
	if i < 0 {
		d.Links = append(d.Links, link)
	} else if link.Up {
		d.Links[i] = link
	}
}

// virtualSysctls returns the kernel parameters for the parents of the interfaces that carry IPv4 virtual MAC addresses.
func virtualSysctls(cfg *config.Config) []netif.Sysctl {
	var out []netif.Sysctl
	for _, v := range cfg.Routers() {
		link, ok := VirtualLink(v)
		if !ok || link.IPv6 || !v.RunsHere() {
			continue
		}
		for _, s := range netif.VirtualParentSysctls(v.Interface) {
			if !slices.Contains(out, s) {
				out = append(out, s)
			}
		}
	}
	return out
}
