package realserver

import (
	"math"

	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// Lengths of headers, in bytes.
const (
	ipv4Header = 20
	ipv6Header = 40
	tcpHeader  = 20
)

// minIPv6MTU is the smallest MTU of an interface with IPv6 (RFC 8200, section 5).
const minIPv6MTU = 1280

// minMSS is the smallest useful MSS (RFC 879: packets of 68 bytes).
const minMSS = 28

// decapsulate adds the tunnel device that receives the packets of a TUN service, with
// the VIPs on it. outer6 is true if the outer header is IPv6. ifname is the interface that has the server's address.
func (n needs) decapsulate(service Service, outer6 bool, ifname string) {
	inner6 := service.Listen.Addr().Is6()
	device, overhead := netif.TunnelDevice(service.Tunnel.Type, service.Tunnel.Checksum, inner6, outer6)
	if service.Tunnel.Type == "gue" {
		addNeed(n.ports, netif.GUEPort(service.Tunnel.Port, outer6), service.Name)
	}
	// A director in the same segment would send ARP requests for the VIP to this host too.
	n.hideVIPs(service, ifname)
	addNeed(n.tunnels, device, service.Name)
	if outerMTU := n.hostMTU[ifname]; outerMTU > 0 {
		innerMTU := outerMTU - overhead
		n.limitSize(service, device, innerMTU)
	}
	// Packets from any source arrive on the tunnel, and replies leave by another interface. The kernel uses the
	// larger of two rp_filter values: that of conf/all and that of the interface. So 0 on the interface would not
	// override strict mode (1) in conf/all, and lowering conf/all would disable the filter on other interfaces. Loose
	// mode (2) overrides both 0 and 1, and drops only packets from sources without a route back. IPv6 has no such
	// filter.
	if !inner6 {
		n.setSysctl(service, confPath("ipv4", device, "rp_filter"), "2")
	}
	n.addVIPs(service, device)
}

// limitSize sets the MTU of the tunnel device, and adds a clamp so that clients send segments that fit into the
// tunnel. Without the clamp, the kernel would offer clients a larger MSS, because replies leave by an interface with
// a larger MTU.
func (n needs) limitSize(service Service, device string, mtu int) {
	header := ipv4Header
	if service.Listen.Addr().Is6() {
		header = ipv6Header
		mtu = max(mtu, minIPv6MTU)
	}
	if smallest := n.tunnelMTU[device]; smallest == 0 || mtu < smallest {
		n.tunnelMTU[device] = mtu
	}
	payload := mtu - header - tcpHeader
	mss := min(payload, math.MaxUint16)
	if service.Protocol == "tcp" && mss >= minMSS {
		clamp := netif.Clamp{
			Address: service.Listen.Addr(),
			Port:    service.Listen.Port(),
			MSS:     uint16(mss),
		}
		addNeed(n.clamps, clamp, service.Name)
	}
}
