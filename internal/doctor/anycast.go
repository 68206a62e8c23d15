package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// findAnycastBlocks returns the [[anycast]] blocks that apply to this host, converted to the form of a [[vrrp]] block.
// Anycast blocks don't name their nodes, so on a real server they only apply if haldir is running there. Each block's
// Interface is our guess at where clients arrive: the default route's interface, or "" if that's unknown.
func (e *examination) findAnycastBlocks() []config.VRRP {
	if e.Status == nil && len(e.serverRoles) > 0 {
		return nil
	}
	return slicesx.Map(e.Config.Anycast, func(a config.Anycast) config.VRRP {
		block := a.Block()
		block.Interface = ""
		if routes := preferredRoutes(e.Host.Routes, a.Addresses[0]); len(routes) > 0 {
			block.Interface = routes[0].Interface
		}
		return block
	})
}

// blocks returns the [[vrrp]] and [[anycast]] blocks that this host is a node of, except those in e.absent, whose
// interface is missing.
func (e *examination) blocks() []config.VRRP { return slices.Concat(e.routers, e.anycastBlocks) }

// unservedAddress checks that something listens for clients in each IP family of an [[anycast]] block. If a family has
// no socket, it returns that family's first VIP with the port of s. Otherwise, or if v isn't an anycast block, it
// returns the zero value.
func (e *examination) unservedAddress(v config.VRRP, s trackedServer) netip.AddrPort {
	if !e.Config.IsAnycast(v.Name) {
		return netip.AddrPort{}
	}
	ports := e.testedPorts(v, s)
	hasListener := func(vip netip.Addr) bool {
		return slices.ContainsFunc(ports, func(port uint16) bool {
			return e.listens(s.protocol, netip.AddrPortFrom(vip, port))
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

// needsDummy reports whether an [[anycast]] block uses haldir's default dummy interface, and that interface doesn't
// exist yet.
func (e *examination) needsDummy() bool {
	_, exists := e.Host.Link(config.AnycastDummy)
	onDummy := func(a config.Anycast) bool { return a.Interface == config.AnycastDummy }
	return len(e.anycastBlocks) > 0 && !exists && slices.ContainsFunc(e.Config.Anycast, onDummy)
}

// anycast checks that haldir controls this host's anycast VIPs, and that their interfaces are up.
func (e *examination) anycast() {
	if len(e.anycastBlocks) == 0 {
		return
	}
	for _, block := range e.Config.Anycast {
		e.anycastInterface(block)
		for _, vip := range block.Addresses {
			for _, a := range e.Host.Has(vip) {
				e.anycastAddress(block, a)
			}
		}
	}
}

// anycastInterface reports an [[anycast]] block whose interface is down or missing.
func (e *examination) anycastInterface(block config.Anycast) {
	link, exists := e.Host.Link(block.Interface)
	// haldir creates the dummy interface, so that one has to exist only while the daemon runs.
	expected := e.Status != nil || block.Interface != config.AnycastDummy
	down := e.Host.Links != nil && !link.Up
	if expected && down {
		evidence := "ip link shows " + block.Interface + " without UP"
		remedy := "ip link set " + block.Interface + " up" + keptByNetwork
		if !exists {
			evidence = "ip link does not show " + block.Interface
			remedy = "list dummy in /etc/modules-load.d and run modprobe dummy, " +
				"or set interface in the configuration to one that ip link shows"
		}
		title := fmt.Sprintf("anycast %s is on %s, which does not work", block.Name, block.Interface)
		e.found("anycast-interface", title, evidence, remedy)
	}
}

// anycastAddress reports an anycast VIP on this host that no running haldir controls, so that nothing would withdraw
// it.
func (e *examination) anycastAddress(block config.Anycast, a facts.Address) {
	address := a.Prefix.Addr()
	evidence := fmt.Sprintf("ip -d address shows %s, with %s", a.Address, describeTag(a))
	switch {
	case !addedByHaldir(a) && !a.Prefix.IsSingleIP():
		title := fmt.Sprintf("%s is this host's own address on %s", address, a.Interface)
		remedy := "give anycast " + block.Name + " an address that belongs to no host"
		e.found("anycast-stuck", title, evidence, remedy)
	case !addedByHaldir(a):
		title := fmt.Sprintf("%s is on %s, but haldir did not add it", address, a.Interface)
		remedy := e.removeForGood(a)
		e.found("anycast-stuck", title, evidence, remedy)
	case e.Status == nil && a.Interface == block.Interface:
		title := fmt.Sprintf("%s is left on %s from a haldir that no longer runs", address, a.Interface)
		evidence += "; the daemon does not answer"
		remedy := "start haldir, or run haldir cleanup to remove the address"
		e.found("anycast-stuck", title, evidence, remedy)
	}
}
