package config

import (
	"cmp"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Routers returns the virtual routers of all [[vrrp]] blocks. Each router has addresses of only one family, and gets
// its name from RouterName.
func (c *Config) Routers() []VRRP {
	all := make([]VRRP, 0, len(c.VRRP))
	for _, v := range c.VRRP {
		if group := c.GroupOf(v.Name); group != nil {
			v.Group = "sync_group " + group.Name // unique, because names of blocks contain no spaces
		}
		all = append(all, c.WithPassword(v).routers()...)
	}
	return all
}

// WithPassword returns v with the actual password in place of the placeholder for the password file.
func (c *Config) WithPassword(v VRRP) VRRP {
	v.Authentication = Secret(c.Secrets.Reveal(string(v.Authentication)))
	return v
}

// routers returns the virtual routers of a block. The IPv4 router comes first.
func (v VRRP) routers() []VRRP {
	if !v.hasBothFamilies() {
		r := v.of(v.Six())
		r.Also, r.Routes, r.Rules = v.Also, v.Routes, v.Rules
		return []VRRP{r}
	}
	v.Group = cmp.Or(v.Group, v.Name+"/") // the slash makes this unique, because names of blocks contain none
	return []VRRP{v.of(false), v.of(true)}
}

func (v VRRP) hasBothFamilies() bool {
	return slices.ContainsFunc(v.Addresses, func(p netip.Prefix) bool { return p.Addr().Is6() != v.Six() })
}

// of returns the part of a block for one family.
func (v VRRP) of(six bool) VRRP {
	out := v
	out.Name = RouterName(v.Name, six)
	out.Addresses = only(v.Addresses, func(p netip.Prefix) bool { return p.Addr().Is6() == six })
	out.Peers = only(v.Peers, func(a netip.Addr) bool { return a.Is6() == six })
	out.Attributes = only(v.Attributes, func(e ExtraAddress) bool { return e.Prefix.Addr().Is6() == six })
	out.Also = only(v.Also, func(e ExtraAddress) bool { return e.Prefix.Addr().Is6() == six })
	out.Routes = only(v.Routes, func(r Route) bool { return r.Destination.Addr().Is6() == six })
	out.Rules = only(v.Rules, func(r Rule) bool { return r.IPv6 == six })
	if len(out.Peers) == 0 {
		out.MinTTL = 0
	}
	if six {
		out.Checksum = "" // IPv6 has only one form
	}
	return out
}

// only is short for slicesx.Filter, which most files of this package need.
func only[T any](list []T, keep func(T) bool) []T { return slicesx.Filter(list, keep) }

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
// other. The director itself can serve every listener. The result shares memory with s.
func (s Service) At(listen netip.AddrPort) Service {
	serves := s.serves(listen)
	inFamily := func(r Real) Real {
		if r.Local() {
			r.Address = loopback(listen.Addr().Is6())
		}
		return r
	}
	if len(s.Listen) != 1 || s.Listen[0] != listen {
		s.Listen = []netip.AddrPort{listen}
	}
	if slices.ContainsFunc(s.Real, func(r Real) bool { return !serves(r) || r.Local() }) {
		s.Real = each(only(s.Real, serves), inFamily)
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

func (s Service) serves(listen netip.AddrPort) func(Real) bool {
	own := func(r Real) bool { return !r.Local() && r.Address.Is4() == listen.Addr().Is4() }
	if s.Forward == "tun" && !slices.ContainsFunc(s.Real, own) {
		return func(Real) bool { return true }
	}
	return func(r Real) bool { return r.Local() || own(r) }
}

// checkFamilies checks that every listener has a real server that it can forward to, and that
// every real server can serve a listener.
func (doc *document) checkFamilies(b *serviceBlock) {
	unheld := func(f listenField) bool { return !doc.host.vips[f.at.Addr()] }
	if !b.readWhole() || !b.sound("forward") || len(b.listen) == 0 || slices.ContainsFunc(b.listen, unheld) {
		return
	}
	s := b.Service
	idle := func(r Real) bool {
		return !slices.ContainsFunc(s.Listen, func(at netip.AddrPort) bool { return s.serves(at)(r) })
	}
	fits := func(r Real) problem {
		what := problem{
			message: fmt.Sprintf("an %s server, but no listener of the service is %s", family(r.Address), family(r.Address)),
			legal:   fmt.Sprintf("an %s address", family(s.Listen[0].Addr())),
		}
		served := slices.ContainsFunc(s.Listen, func(at netip.AddrPort) bool { return len(s.At(at).Real) > 0 })
		if s.Forward != "tun" && !served {
			what.message += fmt.Sprintf(", and %s cannot carry %s over %s", s.Forward, family(s.Listen[0].Addr()), family(r.Address))
			what.legal += `, or forward = "tun"`
		}
		return what
	}
	unused := only(b.real, func(r realField) bool { return idle(r.Real) })
	for _, r := range unused {
		doc.report.add(r.place, fits(r.Real))
	}
	if b.sorry != nil && idle(b.sorry.Real) {
		doc.report.add(b.sorry.place, fits(b.sorry.Real))
	}
	if len(unused) > 0 {
		return
	}
	for _, f := range b.listen {
		if len(s.At(f.at).Real) > 0 {
			continue
		}
		what := problem{
			message: fmt.Sprintf("an %s listener, but no real server is %s", family(f.at.Addr()), family(f.at.Addr())),
			legal:   fmt.Sprintf("an %s real server for it", family(f.at.Addr())),
		}
		if s.Forward != "tun" {
			what.message += fmt.Sprintf(", and %s cannot carry %s over %s", s.Forward, family(f.at.Addr()), family(s.Real[0].Address))
			what.legal += `, or forward = "tun"`
		}
		doc.report.add(f.place, what)
		return
	}
	// "The synchronization protocol is incompatible with mixed family services", says
	// the kernel, and refuses such servers while a daemon runs.
	if doc.sync == nil || s.Forward != "tun" {
		return
	}
	for _, f := range b.listen {
		if foreign := only(s.At(f.at).Real, func(r Real) bool { return r.Address.Is4() != f.at.Addr().Is4() }); foreign != nil {
			doc.report.add(f.place, problem{
				message: fmt.Sprintf("an %s listener with %s servers, which the kernel refuses while it synchronises connections", family(f.at.Addr()), family(foreign[0].Address)),
				legal:   family(f.at.Addr()) + " real servers for it, or no [connection_sync]",
			})
			return
		}
	}
}

func family(a netip.Addr) string {
	if a.Is4() {
		return "IPv4"
	}
	return "IPv6"
}

// checkRouterFamilies checks the keys that depend on the families of a block's addresses.
func (doc *document) checkRouterFamilies(b *vrrpBlock) {
	first := map[string]place{} // the first address of each family
	for _, f := range slices.Backward(b.addresses) {
		first[family(f.is.Prefix.Addr())] = f.place
		if f.is.Prefix.Addr().Is6() && b.Version == 2 {
			doc.report.add(f.place, problem{message: "version 2 supports only IPv4", legal: "version = 3"})
		}
	}
	if b.addressesUnread {
		return
	}
	if _, four := first["IPv4"]; b.isSet("checksum") && len(first) > 0 && !four {
		doc.report.add(b.at("checksum"), problem{message: "no effect without an IPv4 address: IPv6 has only one form of checksum", legal: "leave it out"})
	}
	for _, p := range b.peers {
		switch _, has := first[family(p.is)]; {
		case len(first) == 0 && p.is.Is6():
			doc.report.add(p.place, problem{message: "without addresses the election uses IPv4", legal: "the IPv4 addresses of the directors"})
		case len(first) > 0 && !has:
			doc.report.add(p.place, problem{
				message: fmt.Sprintf("an %s peer, but no virtual address is %[1]s", family(p.is)),
				legal:   "peers of the same families as the addresses",
			})
		}
	}
	for name, at := range first {
		if !b.peersUnread && len(b.peers) > 0 && !slices.ContainsFunc(b.Peers, func(p netip.Addr) bool { return family(p) == name }) {
			doc.report.add(at, problem{
				message: fmt.Sprintf("an %s address, but no peer is %[1]s", name),
				legal:   "peers of each family that has addresses, or none for multicast",
			})
		}
	}
}

// single returns the name of the block's only virtual router if the service has listeners of the other
// family. Such listeners use addresses from the key "also", whose family has no virtual router of its
// own. Otherwise single returns an empty string.
func (b *vrrpBlock) single(s *serviceBlock) string {
	otherListener := func(f listenField) bool { return f.at.Addr().Is6() != b.Six() }
	if slices.ContainsFunc(s.listen, otherListener) && !b.hasBothFamilies() {
		return RouterName(b.Name, b.Six())
	}
	return ""
}
