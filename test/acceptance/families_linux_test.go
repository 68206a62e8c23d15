package acceptance

import (
	"fmt"
	"net/netip"
)

// networks6 has the IPv6 network of each IPv4 one, by its gateway.
var networks6 = map[string]string{
	"192.0.2.1":    "2001:db8::",
	"10.1.0.1":     "fd00:1::",
	"10.2.0.1":     "fd00:2::",
	"198.51.100.1": "2001:db8:7::",
	"203.0.113.1":  "2001:db8:8::",
}

// twin returns the IPv6 address that the manual puts beside an IPv4 address.
func twin(address netip.Addr) netip.Addr {
	return netip.MustParseAddr(fmt.Sprint(networks6[gateway(address)], address.As4()[3]))
}

// inEachFamily returns an IPv4 address, and in a dual-stack row also its twin.
func (r row) inEachFamily(address netip.Addr) []netip.Addr {
	if r.dualStack {
		return []netip.Addr{address, twin(address)}
	}
	return []netip.Addr{address}
}

// inNetwork returns an address with the length of its network.
func inNetwork(address netip.Addr) netip.Prefix {
	if address.Is6() {
		return netip.PrefixFrom(address, 64)
	}
	return netip.PrefixFrom(address, 24)
}

// gateway returns the first address in the network of an address.
func gateway(address netip.Addr) string { return inNetwork(address).Masked().Addr().Next().String() }

// switchOf returns the name of the switch for an address's network.
func switchOf(address netip.Addr) string { return "sw" + gateway(address) }
