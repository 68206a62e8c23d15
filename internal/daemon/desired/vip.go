package desired

import (
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// HeldAddresses returns all addresses that move with a virtual router, the advertised ones first.
func HeldAddresses(v config.VRRP) []netif.Address {
	var all []netif.Address
	for _, prefix := range v.Addresses {
		all = append(all, netif.Address{Interface: InterfaceOf(v, prefix.Addr()), Prefix: prefix})
	}
	for _, e := range v.Also {
		all = append(all, extraAddress(v, e))
	}
	return all
}

func extraAddress(v config.VRRP, e config.ExtraAddress) netif.Address {
	onOtherInterface := e.Interface != "" && e.Interface != v.Interface
	if onOtherInterface {
		return netif.Address{Interface: e.Interface, Prefix: e.Prefix}
	}
	return netif.Address{Interface: InterfaceOf(v, e.Prefix.Addr()), Prefix: e.Prefix}
}

// attributes returns the attributes of a router's addresses, for those that have any.
func attributes(v config.VRRP) map[netif.Address]netif.Attributes {
	all := make(map[netif.Address]netif.Attributes)
	for _, e := range slices.Concat(v.Attributes, v.Also) {
		attrs := netif.Attributes{Label: e.Label, Scope: e.Scope, Broadcast: e.Broadcast}
		if attrs != (netif.Attributes{}) {
			all[extraAddress(v, e)] = attrs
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

// Routing returns the routes and rules that move with a virtual router.
func Routing(v config.VRRP) netif.Routing {
	return netif.Routing{
		Routes: slicesx.Map(v.Routes, func(r config.Route) netif.VirtualRoute { return netif.VirtualRoute(r) }),
		Rules:  slicesx.Map(v.Rules, func(r config.Rule) netif.VirtualRule { return netif.VirtualRule(r) }),
	}
}

// VirtualLink returns the interface with the MAC address of a virtual router, and false if the router
// has none. The router must come from Config.Routers.
func VirtualLink(v config.VRRP) (netif.VirtualLink, bool) {
	if !v.VMAC || len(v.Addresses) == 0 {
		return netif.VirtualLink{}, false
	}
	ipv6 := v.Addresses[0].Addr().Is6()
	return netif.NewVirtualLink(v.Interface, v.RouterID, ipv6), true
}

// InterfaceOf returns the interface for an address of a virtual router. The interface with the virtual
// MAC address only has addresses of its own family.
func InterfaceOf(v config.VRRP, a netip.Addr) string {
	if link, ok := VirtualLink(v); ok && a.Is6() == link.IPv6 {
		return link.Name
	}
	return v.InterfaceOf(a)
}

// addLink adds the interface with the MAC address of a virtual router. It is up while the router holds
// its addresses. After a reload, a removed router that still hands over may share the interface with the router that
// replaces it.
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

// virtualSysctls returns the kernel parameters for the parent interfaces of virtual links.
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
