package netif

import "net/netip"

// RealServer reads and changes the settings of a real server in the network namespace of this
// process.
type RealServer struct{}

// Connection is an open TCP connection of this host.
type Connection struct {
	Local, Remote netip.AddrPort
}

// GUEPort combines a UDP port that receives GUE with the unspecified address: :: if ipv6 is set, or else 0.0.0.0.
func GUEPort(port uint16, ipv6 bool) netip.AddrPort {
	if ipv6 {
		return netip.AddrPortFrom(netip.IPv6Unspecified(), port)
	}
	return netip.AddrPortFrom(netip.IPv4Unspecified(), port)
}
