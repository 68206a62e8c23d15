package desired

import (
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/forwardguard"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Forwarding returns the interfaces on which Sysctls turns on forwarding, and says which of them face the real servers.
func Forwarding(cfg *config.Config) (all []forwardguard.Interface) {
	for _, ipv6 := range []bool{false, true} {
		if !usesNAT(cfg, ipv6) {
			continue
		}
		layout := natLayoutOf(cfg, ipv6)
		names := vipInterfaces(cfg)
		for _, name := range names {
			i := forwardguard.Interface{Name: name, IPv6: ipv6, Links: layout.links[name]}
			if layout.facesClients[name] {
				i.ServerNetworks = layout.serverNetworks[name]
			} else {
				hasAllServers := slices.Equal(layout.withServers, []string{name}) && len(layout.routed) == 0
				i.Inner = len(layout.serverNetworks[name]) > 0 || hasAllServers
			}
			// A real server outside all the VIPs' networks may be behind any interface that has no NAT service.
			if len(layout.routed) > 0 && !layout.listens[name] {
				i.Inner = true
			}
			for _, other := range names {
				if other != name && !i.Inner {
					i.Servers = append(i.Servers, layout.routed[other]...)
				}
			}
			all = append(all, i)
		}
	}
	return all
}

// usesNAT reports whether any service of an IP family uses nat or snat.
func usesNAT(cfg *config.Config, ipv6 bool) bool {
	for listen, s := range config.Listeners(cfg.Services) {
		if s.NAT() && listen.Addr().Is6() == ipv6 {
			return true
		}
	}
	return false
}

// vipInterfaces returns the sorted interfaces that carry this node's VIPs.
func vipInterfaces(cfg *config.Config) (all []string) {
	for _, v := range cfg.VRRP {
		if v.RunsHere() {
			all = append(all, v.Interfaces()...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// natLayout says where the NAT services of one IP family have their clients and real servers. Its maps are by
// interface name.
type natLayout struct {
	links   map[string][]string // the interfaces that carry virtual MAC addresses
	listens map[string]bool     // it has the VIP of a NAT service
	// facesClients is like listens, but leaves out a service whose real servers are on the same network as its VIP.
	// That may be an internal service, which doesn't make its network an outer one.
	facesClients map[string]bool
	// serverNetworks lists the networks with real servers whose service has its VIP on another network.
	serverNetworks map[string][]netip.Prefix
	withServers    []string // the interfaces that have a VIP on some real server's network
	// routed lists the real servers that are outside all the VIPs' networks, by the interface of their service's VIP.
	routed map[string][]netip.Addr
}

func natLayoutOf(cfg *config.Config, ipv6 bool) natLayout {
	layout := natLayout{
		links:          map[string][]string{},
		listens:        map[string]bool{},
		facesClients:   map[string]bool{},
		serverNetworks: map[string][]netip.Prefix{},
		routed:         map[string][]netip.Addr{},
	}
	networks := vipNetworks{interfaces: map[netip.Prefix]string{}}
	vips := map[netip.Addr]string{}
	for _, v := range cfg.Routers() {
		if !v.RunsHere() {
			continue
		}
		if link, ok := VirtualLink(v); ok && link.IPv6 == ipv6 {
			layout.links[v.Interface] = slicesx.Include(layout.links[v.Interface], link.Name)
		}
		for _, placed := range v.Placed() {
			vips[placed.Prefix.Addr()] = placed.Interface
			networks.add(placed)
		}
	}

	for listen, s := range config.Listeners(cfg.Services) {
		vip := listen.Addr()
		if !s.NAT() || vip.Is6() != ipv6 {
			continue
		}
		layout.listens[vips[vip]] = true
		for _, server := range s.At(listen).Servers() {
			network, found := networks.find(server.Address)
			if !found {
				layout.facesClients[vips[vip]] = true
				layout.routed[vips[vip]] = append(layout.routed[vips[vip]], server.Address)
				continue
			}
			name := networks.interfaces[network]
			layout.withServers = slicesx.Include(layout.withServers, name)
			if !network.Contains(vip) {
				layout.facesClients[vips[vip]] = true
				layout.serverNetworks[name] = slicesx.Include(layout.serverNetworks[name], network)
			}
		}
	}
	return layout
}

// vipNetworks holds the networks that the VIPs are on.
type vipNetworks struct {
	interfaces map[netip.Prefix]string
	lengths    []int // the prefix lengths in use, in ascending order
}

func (n *vipNetworks) add(vip config.ExtraAddress) {
	n.interfaces[vip.Prefix.Masked()] = vip.Interface
	n.lengths = slicesx.Include(n.lengths, vip.Prefix.Bits())
	slices.Sort(n.lengths)
}

// find returns the smallest network that contains an address.
func (n *vipNetworks) find(address netip.Addr) (netip.Prefix, bool) {
	for _, bits := range slices.Backward(n.lengths) {
		network, _ := address.Prefix(bits) // invalid if the length is only possible in the other family
		if _, found := n.interfaces[network]; found {
			return network, true
		}
	}
	return netip.Prefix{}, false
}
