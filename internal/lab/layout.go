package lab

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// networks are the networks of the lab in one IP family. The comments list the nodes in each network.
type networks struct {
	segment    netip.Prefix // router, directors, real servers
	private    netip.Prefix // with PrivateReal: second router, directors, real servers
	uplink     netip.Prefix // the two routers
	clientSide netip.Prefix // router, client
}

// These networks are private, or reserved for documentation (RFC 5737, RFC 3849).
var (
	ipv4 = networks{
		segment:    netip.MustParsePrefix("192.0.2.0/24"),
		private:    netip.MustParsePrefix("10.0.0.0/24"),
		uplink:     netip.MustParsePrefix("10.0.1.0/24"),
		clientSide: netip.MustParsePrefix("198.51.100.0/24"),
	}
	ipv6 = networks{
		segment:    netip.MustParsePrefix("2001:db8:0:1::/64"),
		private:    netip.MustParsePrefix("fd00:0:0:1::/64"),
		uplink:     netip.MustParsePrefix("fd00:0:0:2::/64"),
		clientSide: netip.MustParsePrefix("2001:db8:0:2::/64"),
	}
)

// families returns the networks of each IP family in the lab.
func (s Spec) families() []networks {
	if s.Lab.IPv6 {
		return []networks{ipv4, ipv6}
	}
	return []networks{ipv4}
}

// Host numbers within the networks.
const (
	hostRouter   = 1
	hostRouter2  = 9 // in the network of the two routers
	hostClient   = 2
	hostDirector = 2  // the first director
	hostReal     = 11 // the first real server
	hostVIP      = 100
	hostInside   = 101 // the real servers' gateway with ForwardNAT
)

// clientAddresses is the number of source addresses of the client.
const clientAddresses = 8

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

// host returns the address with this host number, which has the same digits in both families: 192.0.2.11 and
// 2001:db8:0:1::11.
func host(network netip.Prefix, number int) netip.Addr {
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

// vipPort returns a port of the VIP.
func (f networks) vipPort(port uint16) netip.AddrPort {
	return netip.AddrPortFrom(host(f.segment, hostVIP), port)
}

// hostPrefix is like host, with the prefix length of the network.
func hostPrefix(network netip.Prefix, number int) netip.Prefix {
	return netip.PrefixFrom(host(network, number), network.Bits())
}

// VIP returns the VIP that the client uses.
func (s Spec) VIP() netip.Addr { return host(ipv4.segment, hostVIP) }

// VIPs returns the VIPs of all families, IPv4 first.
func (s Spec) VIPs() []netip.Addr {
	return slicesx.Map(s.families(), func(f networks) netip.Addr {
		return host(f.segment, hostVIP)
	})
}

// place is the position of a node in the networks.
type place struct {
	name   string
	kind   Kind
	number int // the host number in its network, as for the function host
	// gateway is the host number of the default router in that network; 0 for none.
	gateway int
	mac     net.HardwareAddr
	private bool // the node is only in the private network
}

// network returns the network of a node other than the switch.
func (p place) network(f networks) netip.Prefix {
	switch {
	case p.kind == KindClient:
		return f.clientSide
	case p.private:
		return f.private
	}
	return f.segment
}

// address returns the node's address in a family; invalid for the switch.
func (p place) address(f networks) netip.Prefix {
	if p.kind == KindSwitch {
		return netip.Prefix{}
	}
	return hostPrefix(p.network(f), p.number)
}

// layout returns the positions of the switch, router, client, directors and real servers.
func (s Spec) layout() []place {
	places := []place{
		{name: Switch, kind: KindSwitch},
		{name: Router, kind: KindRouter, number: hostRouter, mac: mac(hostRouter)},
		{name: Client, kind: KindClient, number: hostClient, gateway: hostRouter, mac: mac(0xc1)},
	}
	if s.Lab.PrivateReal {
		places = append(places, place{
			name:    Router2,
			kind:    KindRouter,
			number:  hostRouter,
			mac:     mac(0xc2),
			private: true,
		})
	}
	for i := range s.Lab.Directors {
		places = append(places, place{
			name:    directorName(i),
			kind:    KindDirector,
			number:  hostDirector + i,
			gateway: hostRouter,
			mac:     mac(hostDirector + i),
		})
	}
	gateway := hostRouter
	if s.Lab.Forward == ForwardNAT {
		gateway = hostInside
	}
	for i := range s.Lab.RealServers {
		places = append(places, place{
			name:    realName(i),
			kind:    KindReal,
			number:  hostReal + i,
			gateway: gateway,
			mac:     mac(hostReal + i),
			private: s.Lab.PrivateReal,
		})
	}
	return places
}

// serves reports whether the nodes of a kind are real servers.
func (s Spec) serves(k Kind) bool {
	return k == KindReal || (k == KindDirector && s.Lab.DirectorsServe)
}

// poolSize returns the number of real servers of each service.
func (s Spec) poolSize() int {
	servers := slicesx.Filter(s.layout(), func(p place) bool { return s.serves(p.kind) })
	return len(servers)
}

func directorName(i int) string { return fmt.Sprintf("d%d", i+1) }
func realName(i int) string     { return fmt.Sprintf("rs%d", i+1) }

// mac returns a locally administered address that shows the host number in
// decimal digits: 02:00:00:00:00:11 is 192.0.2.11.
func mac(number int) net.HardwareAddr {
	if number > 99 {
		return net.HardwareAddr{2, 0, 0, 0, 0, byte(number)}
	}
	return net.HardwareAddr{2, 0, 0, 0, 0, decimalDigits(number)}
}
