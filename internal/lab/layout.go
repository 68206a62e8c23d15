package lab

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Networks are the networks of the lab in one IP family. The comments list the nodes in each network.
type Networks struct {
	Segment    netip.Prefix // router, directors, real servers
	private    netip.Prefix // with PrivateReal: second router, directors, real servers
	uplink     netip.Prefix // the two routers
	ClientSide netip.Prefix // router, client
}

// These networks are private, or reserved for documentation (RFC 5737, RFC 3849).
var (
	IPv4 = Networks{
		Segment:    netip.MustParsePrefix("192.0.2.0/24"),
		private:    netip.MustParsePrefix("10.0.0.0/24"),
		uplink:     netip.MustParsePrefix("10.0.1.0/24"),
		ClientSide: netip.MustParsePrefix("198.51.100.0/24"),
	}
	IPv6 = Networks{
		Segment:    netip.MustParsePrefix("2001:db8:0:1::/64"),
		private:    netip.MustParsePrefix("fd00:0:0:1::/64"),
		uplink:     netip.MustParsePrefix("fd00:0:0:2::/64"),
		ClientSide: netip.MustParsePrefix("2001:db8:0:2::/64"),
	}
)

// Families returns the networks of each IP family in the lab.
func (s Spec) Families() []Networks {
	if s.Lab.IPv6 {
		return []Networks{IPv4, IPv6}
	}
	return []Networks{IPv4}
}

// Host numbers within the networks.
const (
	HostRouter   = 1
	hostRouter2  = 9 // in the network of the two routers
	HostClient   = 2
	HostDirector = 2  // the first director
	HostReal     = 11 // the first real server
	HostVIP      = 100
	HostInside   = 101 // the real servers' gateway with ForwardNAT
)

// ClientAddresses is the number of source addresses of the client.
const ClientAddresses = 8

// The names of the nodes in every lab. Directors are named d1, d2 and so on, real servers rs1, rs2 and so on.
const (
	Switch = "switch"
	Router = "router"
	Client = "client"
)

// Router2 is the router of the real servers with PrivateReal.
const Router2 = "router2"

// Interface is the name of the interface of every node except the switch. The router has further ones.
const Interface = "eth0"

// clientPort is the router's interface to the client, and uplinkPort is its interface to the second router.
const (
	clientPort = "eth1"
	uplinkPort = "eth2"
)

// Kind is the kind of a node.
type Kind uint8

// The kinds of nodes.
const (
	KindSwitch Kind = iota
	KindRouter
	KindClient
	KindDirector
	KindReal
)

// Host returns the address with this host number, which has the same digits in both families: 192.0.2.11 and
// 2001:db8:0:1::11.
func Host(network netip.Prefix, number int) netip.Addr {
	b := network.Masked().Addr().AsSlice()
	last := len(b) - 1
	if network.Addr().Is6() {
		b[last-1] = byte(number / 100)
		b[last] = decimalDigits(number % 100)
	} else {
		b[last] = byte(number)
	}
	address, _ := netip.AddrFromSlice(b)
	return address
}

// decimalDigits returns the byte whose hexadecimal digits are the decimal digits of a number below 100: 0x11 for 11.
func decimalDigits(number int) byte {
	tens := number / 10
	ones := number % 10
	return byte(tens<<4 | ones)
}

// VIPPort returns a port of the VIP.
func (f Networks) VIPPort(port uint16) netip.AddrPort {
	return netip.AddrPortFrom(Host(f.Segment, HostVIP), port)
}

// HostPrefix is like Host, with the prefix length of the network.
func HostPrefix(network netip.Prefix, number int) netip.Prefix {
	return netip.PrefixFrom(Host(network, number), network.Bits())
}

// VIP returns the VIP that the client uses.
func (s Spec) VIP() netip.Addr { return Host(IPv4.Segment, HostVIP) }

// VIPs returns the VIPs of all families, IPv4 first.
func (s Spec) VIPs() []netip.Addr {
	return slicesx.Map(s.Families(), func(f Networks) netip.Addr {
		return Host(f.Segment, HostVIP)
	})
}

// Place is the position of a node in the networks.
type Place struct {
	Name   string
	kind   Kind
	number int // the host number in its network, as for the function Host
	// Gateway is the host number of the default router in that network; 0 for none.
	Gateway int
	mac     net.HardwareAddr
	private bool // the node is only in the private network
}

// Network returns the network of a node other than the switch.
func (p Place) Network(f Networks) netip.Prefix {
	switch {
	case p.kind == KindClient:
		return f.ClientSide
	case p.private:
		return f.private
	}
	return f.Segment
}

// Address returns the node's address in a family; invalid for the switch.
func (p Place) Address(f Networks) netip.Prefix {
	if p.kind == KindSwitch {
		return netip.Prefix{}
	}
	return HostPrefix(p.Network(f), p.number)
}

// Layout returns the positions of the switch, router, client, directors and real servers.
func (s Spec) Layout() []Place {
	places := []Place{
		{Name: Switch, kind: KindSwitch},
		{Name: Router, kind: KindRouter, number: HostRouter, mac: MAC(HostRouter)},
		{Name: Client, kind: KindClient, number: HostClient, Gateway: HostRouter, mac: MAC(0xc1)},
	}
	if s.Lab.PrivateReal {
		places = append(places, Place{
			Name:    Router2,
			kind:    KindRouter,
			number:  HostRouter,
			mac:     MAC(0xc2),
			private: true,
		})
	}
	for i := range s.Lab.Directors {
		places = append(places, Place{
			Name:    directorName(i),
			kind:    KindDirector,
			number:  HostDirector + i,
			Gateway: HostRouter,
			mac:     MAC(HostDirector + i),
		})
	}
	gateway := HostRouter
	if s.Lab.Forward == ForwardNAT {
		gateway = HostInside
	}
	for i := range s.Lab.RealServers {
		places = append(places, Place{
			Name:    RealName(i),
			kind:    KindReal,
			number:  HostReal + i,
			Gateway: gateway,
			mac:     MAC(HostReal + i),
			private: s.Lab.PrivateReal,
		})
	}
	return places
}

// serves reports whether the nodes of a kind are real servers.
func (s Spec) serves(k Kind) bool {
	return k == KindReal || (k == KindDirector && s.Lab.DirectorsServe)
}

// PoolSize returns the number of real servers of each service.
func (s Spec) PoolSize() int {
	servers := slicesx.Filter(s.Layout(), func(p Place) bool { return s.serves(p.kind) })
	return len(servers)
}

func directorName(i int) string { return fmt.Sprintf("d%d", i+1) }

// RealName returns the name of the real server with this index.
func RealName(i int) string { return fmt.Sprintf("rs%d", i+1) }

// MAC returns a locally administered address that shows the host number in
// decimal digits: 02:00:00:00:00:11 is 192.0.2.11.
func MAC(number int) net.HardwareAddr {
	if number > 99 {
		return net.HardwareAddr{2, 0, 0, 0, 0, byte(number)}
	}
	return net.HardwareAddr{2, 0, 0, 0, 0, decimalDigits(number)}
}
