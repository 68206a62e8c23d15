package config

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Values of the argument six, which selects an address family.
const (
	ipv4 = false
	ipv6 = true
)

// Loopback returns the address that stands for this node itself in IPVS.
func Loopback(six bool) netip.Addr {
	if six {
		return netip.IPv6Loopback()
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

// Routers returns the virtual routers of all [[vrrp]] blocks. Each router has addresses of only one family, and gets
// its name from RouterName.
func (c *Config) Routers() []VRRP {
	all := make([]VRRP, 0, len(c.VRRP))
	for _, v := range c.VRRP {
		if group := c.GroupOf(v.Name); group != nil {
			v.Group = "sync_group " + group.Name // unique, because names of blocks contain no spaces
		}
		v = c.WithPassword(v)
		all = append(all, v.Routers()...)
	}
	return all
}

// RouterNames returns the names of Routers, at a fraction of the cost.
func (c *Config) RouterNames() []string {
	names := make([]string, 0, len(c.VRRP))
	for i := range c.VRRP {
		v := &c.VRRP[i]
		if v.HasBothFamilies() {
			names = append(names, RouterName(v.Name, ipv4), RouterName(v.Name, ipv6))
		} else {
			names = append(names, RouterName(v.Name, v.Six()))
		}
	}
	return names
}

// WithPassword returns v with the actual password in place of the placeholder for the password file.
func (c *Config) WithPassword(v VRRP) VRRP {
	password := c.Secrets.Reveal(string(v.Authentication))
	v.Authentication = Secret(password)
	return v
}

// Routers returns the virtual routers of a block. The IPv4 router comes first.
func (v VRRP) Routers() []VRRP {
	if !v.HasBothFamilies() {
		r := v.ofFamily(v.Six())
		r.Also = v.Also
		r.Routes = v.Routes
		r.Rules = v.Rules
		return []VRRP{r}
	}
	v.Group = cmp.Or(v.Group, v.Name+"/") // the slash makes this unique, because names of blocks contain none
	return []VRRP{v.ofFamily(ipv4), v.ofFamily(ipv6)}
}

// HasBothFamilies reports whether the adverts of the block have addresses of IPv4 and of IPv6.
func (v VRRP) HasBothFamilies() bool {
	return slices.ContainsFunc(v.Addresses, func(p netip.Prefix) bool {
		return p.Addr().Is6() != v.Six()
	})
}

// ofFamily returns the part of a block for one family.
func (v VRRP) ofFamily(six bool) VRRP {
	out := v
	out.Name = RouterName(v.Name, six)
	out.Addresses = slicesx.Filter(v.Addresses, func(p netip.Prefix) bool {
		return p.Addr().Is6() == six
	})
	out.Peers = slicesx.Filter(v.Peers, func(a netip.Addr) bool { return a.Is6() == six })
	out.Attributes = slicesx.Filter(v.Attributes, func(e ExtraAddress) bool {
		return e.Prefix.Addr().Is6() == six
	})
	out.Also = slicesx.Filter(v.Also, func(e ExtraAddress) bool {
		return e.Prefix.Addr().Is6() == six
	})
	out.Routes = slicesx.Filter(v.Routes, func(r Route) bool {
		return r.Destination.Addr().Is6() == six
	})
	out.Rules = slicesx.Filter(v.Rules, func(r Rule) bool { return r.IPv6 == six })
	if len(out.Peers) == 0 {
		out.MinTTL = 0
	}
	if six {
		out.Checksum = "" // IPv6 has only one form
	}
	return out
}

const ipv6Suffix = "/ipv6"

// RouterName returns the name of a [[vrrp]] block's virtual router in a family. The IPv6 router's name does not depend
// on whether the block has IPv4 addresses. That router therefore keeps its name, and so its role, when IPv4 addresses
// are added or removed. The argument block may also be the name of a virtual router.
func RouterName(block string, six bool) string {
	if six {
		return Block(block) + ipv6Suffix
	}
	return block
}

// Block returns the name of the [[vrrp]] block of a virtual router.
func Block(router string) string { return strings.TrimSuffix(router, ipv6Suffix) }

// Router returns the name of the virtual router that holds a listener's address.
func (s Service) Router(listen netip.AddrPort) string {
	if s.Single != "" {
		return s.Single
	}
	return RouterName(s.VRRP, listen.Addr().Is6())
}

// At returns the service for one listener, with only the real servers and the sorry server that can serve that
// listener. These are the servers of the listener's family. If there are none, a tunnel can carry one family over the
// other. A server that is this node itself can serve every listener. The result shares memory with s.
func (s Service) At(listen netip.AddrPort) Service {
	across := s.tunnelsAcross(listen)
	serves := func(r Real) bool { return across || r.fitsFamily(listen) } // Serves would allocate
	inFamily := func(r Real) Real {
		if r.Local() {
			r.Address = Loopback(listen.Addr().Is6())
		}
		return r
	}
	mustChange := func(r Real) bool { return !serves(r) || r.Local() }

	isOnlyListener := len(s.Listen) == 1 && s.Listen[0] == listen
	if !isOnlyListener {
		s.Listen = []netip.AddrPort{listen}
	}
	if slices.ContainsFunc(s.Real, mustChange) {
		serving := slicesx.Filter(s.Real, serves)
		s.Real = slicesx.Map(serving, inFamily)
	}
	if sorry := s.Pool.Sorry; sorry != nil && serves(*sorry) {
		s.Pool.Sorry = new(inFamily(*sorry))
	} else {
		s.Pool.Sorry = nil
	}
	return s
}

// Listeners yields all listeners of services, each with its service.
func Listeners(services []Service) iter.Seq2[netip.AddrPort, *Service] {
	return func(yield func(netip.AddrPort, *Service) bool) {
		for i := range services {
			for _, listen := range services[i].Listen {
				if !yield(listen, &services[i]) {
					return
				}
			}
		}
	}
}

// Serves reports whether a real server can serve a listener.
func (s *Service) Serves(listen netip.AddrPort, r Real) bool {
	return r.fitsFamily(listen) || s.tunnelsAcross(listen)
}

// fitsFamily reports whether a real server can serve a listener without a tunnel between the families.
func (r Real) fitsFamily(listen netip.AddrPort) bool {
	return r.Local() || r.Address.Is4() == listen.Addr().Is4()
}

// tunnelsAcross reports whether a tunnel carries a listener's packets to servers of the other family.
func (s *Service) tunnelsAcross(listen netip.AddrPort) bool {
	remoteInFamily := func(r Real) bool { return !r.Local() && r.fitsFamily(listen) }
	return s.Forward == forwarding.TUN && !slices.ContainsFunc(s.Real, remoteInFamily)
}
