package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// findAnycastBlocks returns the [[anycast]] blocks of this host. They name no nodes, so a real server has them only if
// haldir runs there. The interface of each is the one on which clients probably arrive: that of the default route, if
// it is known.
func (p *examination) findAnycastBlocks() []config.VRRP {
	if p.Status == nil && len(p.serverRoles) > 0 {
		return nil
	}
	return slicesx.Map(p.Config.Anycast, func(a config.Anycast) config.VRRP {
		block := a.Block()
		block.Interface = ""
		if routes := preferredRoutes(p.Host.Routes, a.Addresses[0]); len(routes) > 0 {
			block.Interface = routes[0].Interface
		}
		return block
	})
}

// blocks returns the virtual routers and the [[anycast]] blocks that this host is a director of.
func (p *examination) blocks() []config.VRRP { return slices.Concat(p.routers, p.anycastBlocks) }

// familyWithoutListener looks for an IP family of an [[anycast]] block in which no socket listens for clients. It
// returns the first address of that family with the tracked port, or the zero value if there is no such family.
func (p *examination) familyWithoutListener(v config.VRRP, s trackedServer) netip.AddrPort {
	if !p.Config.IsAnycast(v.Name) {
		return netip.AddrPort{}
	}
	ports := p.clientPorts(s)
	hasListener := func(vip netip.Addr) bool {
		return slices.ContainsFunc(ports, func(port uint16) bool {
			return p.listens(s.protocol, netip.AddrPortFrom(vip, port))
		})
	}
	ipv4 := slicesx.Filter(v.VIPs(), netip.Addr.Is4)
	ipv6 := slicesx.Filter(v.VIPs(), netip.Addr.Is6)
	for _, family := range [][]netip.Addr{ipv4, ipv6} {
		if len(family) > 0 && !slices.ContainsFunc(family, hasListener) {
			return netip.AddrPortFrom(family[0], s.at.Port())
		}
	}
	return netip.AddrPort{}
}

// needsDummy reports whether haldir still has to create the dummy on this host.
func (p *examination) needsDummy() bool {
	_, exists := p.Host.Link(config.AnycastDummy)
	onDummy := func(a config.Anycast) bool { return a.Interface == config.AnycastDummy }
	return len(p.anycastBlocks) > 0 && !exists && slices.ContainsFunc(p.Config.Anycast, onDummy)
}

// anycast checks that haldir controls the anycast addresses of this host, and that their interface works.
func (p *examination) anycast() {
	if len(p.anycastBlocks) == 0 {
		return
	}
	for _, block := range p.Config.Anycast {
		link, exists := p.Host.Link(block.Interface)
		// haldir creates the dummy interface, so that one has to exist only while the daemon runs.
		expected := p.Status != nil || block.Interface != config.AnycastDummy
		down := p.Host.Links != nil && !link.Up
		if expected && down {
			evidence := "ip link shows " + block.Interface + " without UP"
			remedy := "ip link set " + block.Interface + " up"
			if !exists {
				evidence = "ip link does not show " + block.Interface
				remedy = "modprobe dummy, or set interface in the configuration to one that ip link shows"
			}
			p.found("anycast-interface", evidence, remedy,
				"anycast %s is on %s, which does not work", block.Name, block.Interface)
		}
		for _, address := range block.Addresses {
			for _, a := range p.Host.Has(address) {
				evidence := fmt.Sprintf("ip -d address shows %s, with %s", a.Address, describeTag(a))
				switch {
				case !addedByHaldir(a) && !a.Prefix.IsSingleIP():
					remedy := "give anycast " + block.Name + " an address that belongs to no host"
					p.found("anycast-stuck", evidence, remedy,
						"%s is this host's own address on %s", address, a.Interface)
				case !addedByHaldir(a):
					remedy := fmt.Sprintf("ip address del %s dev %s, "+
						"and remove it from the system's network configuration", a.Prefix, a.Interface)
					p.found("anycast-stuck", evidence, remedy,
						"%s is on %s, but haldir did not add it", address, a.Interface)
				case p.Status == nil && a.Interface == block.Interface:
					evidence += "; the daemon does not answer"
					remedy := "start haldir, or run haldir cleanup to remove the address"
					p.found("anycast-stuck", evidence, remedy,
						"%s is left on %s from a haldir that no longer runs", address, a.Interface)
				}
			}
		}
	}
}
