package doctor

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// entrance says where the test packets for a VIP enter this host, and which client they seem to come from.
//
// Ideally that's the interface that real clients use. But the kernel only handles a test packet like a real one if it
// has a route back to the client through that interface, and an address to deliver the packet to. An interface that
// carries nothing but the VIP has neither until this node is master. The daemon can't wait that long to learn what the
// firewall needs, so another interface stands in for it.
type entrance struct {
	front  string     // the interface that real clients use
	ifname string     // the interface that the test packets use: front, or its stand-in
	client netip.Addr // invalid if no interface is fit for a test
	// ownNetwork is true if this host has a network of its own on front, so that it's tested there in every role.
	ownNetwork bool
	held       bool // this host has the VIP, so real clients arrive here
}

// standsIn reports whether the test packets enter on a stand-in, an interface other than the one that real clients use.
func (n entrance) standsIn() bool { return n.ifname != n.front }

// standsInForNow reports whether the test packets enter on a stand-in only because this host doesn't have the VIP yet.
func (n entrance) standsInForNow() bool { return n.standsIn() && !n.held && n.front != "" }

// path returns the interface to name in a firewall rule for the real clients.
func (n entrance) path() string {
	return cmp.Or(n.front, n.ifname) // the daemon doesn't know where an anycast VIP's clients arrive
}

// entranceOf chooses the interface and the made-up client for the test packets to one of this node's VIPs. It prefers
// the clients' own interface, and falls back to the block's interface and then the one facing the real servers. servers
// are the real servers behind the VIP, if any.
func (e *examination) entranceOf(vip netip.Addr, servers []config.Real) entrance {
	block, _ := e.blockOf(vip)
	front := e.frontOf(block, vip)
	n := entrance{front: front, ifname: front, client: e.clientOn(front, block, vip), held: e.attracts(front, vip)}
	if n.client.IsValid() {
		n.ownNetwork = e.unusedAddress(front, vip).IsValid()
		return n
	}
	standIns := []string{block.Interface}
	if len(servers) > 0 { // the block's interface may be a heartbeat link without room for a client
		standIns = append(standIns, e.Host.Ways[servers[0].Address].Interface)
	}
	for _, ifname := range standIns {
		link, _ := e.Host.Link(ifname)
		if client := e.clientOn(ifname, block, vip); client.IsValid() && carries(link) && !link.Loopback {
			n.ifname, n.client = ifname, client
			break
		}
	}
	return n
}

// attracts reports whether this host has a VIP in such a way that clients arrive on the interface front. A backup
// that's also a real server only has it on the loopback interface.
func (e *examination) attracts(front string, vip netip.Addr) bool {
	return slices.ContainsFunc(e.Host.Has(vip), func(a facts.Address) bool {
		link, _ := e.Host.Link(a.Interface)
		return !link.Loopback || front == "" || front == a.Interface
	})
}

// clientOn makes up a source address for test packets that arrive for vip on the interface ifname. The result is
// invalid if this host couldn't route such packets.
func (e *examination) clientOn(ifname string, block config.VRRP, vip netip.Addr) netip.Addr {
	if client := e.unusedAddress(ifname, vip); client.IsValid() {
		return client
	}
	// This host has no network of its own there, but the VIP's network or a route may do instead.
	hasDestination := e.hasAddress(vip) || e.ownAddress(ifname, vip).IsValid()
	if !hasDestination {
		return netip.Addr{}
	}
	placed, _ := slicesx.Find(block.Placed(), func(a config.ExtraAddress) bool { return a.Prefix.Addr() == vip })
	client, _ := slicesx.Find(nearbyClients(placed.Prefix), func(client netip.Addr) bool {
		route, routed := e.Host.Ways[client]
		return routed && route.Interface == ifname && !route.Local && !e.isKnownHost(client)
	})
	return client
}

// nearbyClients returns up to two addresses that are likely to be routed like the real clients of a VIP: one in the
// VIP's own network, and one in the /24 or /64 around it, for a VIP whose network is too small or too crowded.
func nearbyClients(vip netip.Prefix) (all []netip.Addr) {
	addr := vip.Addr()
	if addr.IsLinkLocalUnicast() {
		return nil
	}
	const minHostBits = 3 // in a smaller network, we'd be sure to hit the router
	if addr.BitLen()-vip.Bits() >= minHostBits {
		all = append(all, arbitraryHost(vip))
	}
	around := netip.PrefixFrom(addr, 64)
	if addr.Is4() {
		around = netip.PrefixFrom(addr, 24)
	}
	return append(all, arbitraryHost(around).Next())
}

// unusedAddress returns an address that no known host uses, in the network that ownPrefix picks for ifname and like, or
// the zero value if it finds none. A firewall might block the source of a dropped packet for a while, and that must not
// hit the other node, a router or a client.
func (e *examination) unusedAddress(ifname string, like netip.Addr) netip.Addr {
	network := e.ownPrefix(ifname, like)
	addr := arbitraryHost(network)
	for e.isKnownHost(addr) {
		addr = addr.Next()
	}
	if !network.Contains(addr) {
		return netip.Addr{}
	}
	return addr
}

// isKnownHost reports whether an address belongs to this host or to one of its neighbors.
func (e *examination) isKnownHost(addr netip.Addr) bool {
	return e.hasAddress(addr) || e.Host.Neighbours[addr] != nil
}

// arbitraryHost returns an arbitrary address in network. The same network always gives the same address.
func arbitraryHost(network netip.Prefix) netip.Addr {
	host := network.Masked().Addr().AsSlice()
	for i := range host {
		const pattern = 0xa5 // arbitrary bits for the host part
		remainingBits := max(0, network.Bits()-8*i)
		networkBits := min(8, remainingBits) // in this byte
		hostMask := byte(0xff) >> networkBits
		host[i] |= pattern & hostMask
	}
	addr, _ := netip.AddrFromSlice(host)
	return addr
}
