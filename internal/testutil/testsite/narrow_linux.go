package testsite

import (
	"fmt"
	"net/netip"
	"sync"
)

// NarrowMTU is the MTU of a NarrowPath, as with a VPN.
const NarrowMTU = 1400

// NarrowPath leads to clients that announce segments of the usual size. The router answers larger packets for them than
// NarrowMTU with "packet too big".
type NarrowPath struct {
	mu   sync.Mutex
	last netip.Addr
}

// NewNarrowPath gives a client a further network, in the family of its address.
func NewNarrowPath(router, client *Host, address netip.Addr) *NarrowPath {
	network := netip.MustParsePrefix("198.18.0.0/16")
	if address.Is6() {
		network = netip.MustParsePrefix("2001:db8:18::/64")
		client.Sysctl("1", "ipv6/ip_nonlocal_bind")
	}
	router.Batch("ip -batch -", fmt.Sprintf("route add %s via %s mtu lock %d", network, address, NarrowMTU))
	client.Batch("ip -batch -", fmt.Sprintf("route add local %s dev lo", network))
	return &NarrowPath{last: network.Addr()}
}

// NewSource returns a source for a connection. Each has another address, because servers remember the MTU of a path.
func (p *NarrowPath) NewSource() netip.AddrPort {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = p.last.Next()
	return netip.AddrPortFrom(p.last, 0)
}
