package config

import (
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Servers returns all servers that may get the connections of s: the real servers, and the sorry server.
func (s Service) Servers() []Real {
	if s.Pool.Sorry == nil {
		return s.Real
	}
	return append(slices.Clip(s.Real), *s.Pool.Sorry)
}

// RemoteServers returns the Servers, except for this node itself. The result may share memory with s.
func (s Service) RemoteServers() []Real {
	all := s.Servers()
	if !slices.ContainsFunc(all, Real.Local) {
		return all
	}
	return slicesx.Filter(all, func(r Real) bool { return !r.Local() })
}

// ServersHaveVIP reports whether the servers of s must have its VIPs.
func (s Service) ServersHaveVIP() bool { return !s.NAT() && !s.Redirect }

// NAT reports whether the director changes the destination of requests, so that the replies have to return through it.
func (s Service) NAT() bool { return s.Forward == forwarding.NAT || s.SNAT() }

// SNAT reports whether the director replaces the source of requests too.
func (s Service) SNAT() bool { return s.Forward == forwarding.SNAT }

// SourceFor returns the address that replaces the source of requests to a VIP, if SNAT is true.
func (s Service) SourceFor(vip netip.Addr) netip.Addr {
	sameFamily := func(a netip.Addr) bool { return a.Is4() == vip.Is4() }
	if source, set := slicesx.Find(s.Sources, sameFamily); set {
		return source
	}
	return vip
}

// RangesAt returns the addresses and ports that belong to a listener, with or without a firewall mark.
func (s Service) RangesAt(listen netip.AddrPort) []Range {
	if s.FWMark != 0 {
		return s.MarkedAt(listen)
	}
	return []Range{{From: listen.Addr(), To: listen.Addr(), FromPort: listen.Port(), ToPort: listen.Port()}}
}

// NATListener returns an address and port of a TCP service that forwards to a server by "nat", if there is one.
func (c *Config) NATListener(server netip.Addr) (netip.AddrPort, bool) {
	isServer := func(r Real) bool { return r.Address == server }
	for _, s := range c.Services {
		if s.Forward != forwarding.NAT || s.Protocol != "tcp" {
			continue
		}
		for _, listen := range s.Endpoints() {
			servers := s.At(listen).Servers()
			if slices.ContainsFunc(servers, isServer) {
				return listen, true
			}
		}
	}
	return netip.AddrPort{}, false
}
