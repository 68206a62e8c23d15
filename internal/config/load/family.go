package load

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// checkFamilies checks that every listener has a real server that it can forward to, and that
// every real server can serve a listener.
func (doc *document) checkFamilies(b *serviceBlock) {
	if !b.allRealsValid() || !b.valid("forward") {
		return
	}
	notAtVIP := func(f listenField) bool { return !doc.host.vips[f.at.Addr()] }
	if len(b.listen) == 0 || slices.ContainsFunc(b.listen, notAtVIP) {
		return
	}

	s := &b.Service
	idle := slicesx.Filter(b.real, func(r realField) bool { return isIdle(s, r.Real) })
	for _, r := range idle {
		doc.report.add(r.place, explainIdle(s, r.Real))
	}
	if b.sorry != nil && isIdle(s, b.sorry.Real) {
		doc.report.add(b.sorry.place, explainIdle(s, b.sorry.Real))
	}
	if len(idle) > 0 {
		return
	}

	for _, f := range b.listen {
		if len(s.At(f.at).Real) == 0 {
			doc.report.add(f.place, explainUnserved(s, f.at))
			return
		}
	}
	doc.checkSyncedFamilies(b)
}

// isIdle reports whether a real server can serve no listener of its service.
func isIdle(s *config.Service, r *config.Real) bool {
	served := func(at netip.AddrPort) bool { return s.Serves(at, *r) }
	return !slices.ContainsFunc(s.Listen, served)
}

// explainIdle returns the problem of a real server that can serve no listener.
func explainIdle(s *config.Service, r *config.Real) problem {
	serverFamily := family(r.Address)
	listenerFamily := family(s.Listen[0].Addr())
	prob := problem{
		message: fmt.Sprintf("an %s server, but no listener of the service is %[1]s", serverFamily),
		legal:   fmt.Sprintf("an %s address", listenerFamily),
	}
	served := slices.ContainsFunc(s.Listen, func(at netip.AddrPort) bool {
		return len(s.At(at).Real) > 0
	})
	if s.Forward != forwarding.TUN && !served {
		prob.message += fmt.Sprintf(", and %s cannot carry %s over %s", s.Forward, listenerFamily, serverFamily)
		prob.legal += `, or forward = "tun"`
	}
	return prob
}

// explainUnserved returns the problem of a listener that no real server can serve.
func explainUnserved(s *config.Service, listener netip.AddrPort) problem {
	listenerFamily := family(listener.Addr())
	prob := problem{
		message: fmt.Sprintf("an %s listener, but no real server is %[1]s", listenerFamily),
		legal:   fmt.Sprintf("an %s real server for it", listenerFamily),
	}
	if s.Forward != forwarding.TUN {
		serverFamily := family(s.Real[0].Address)
		prob.message += fmt.Sprintf(", and %s cannot carry %s over %s", s.Forward, listenerFamily, serverFamily)
		prob.legal += `, or forward = "tun"`
	}
	return prob
}

// checkSyncedFamilies refuses tunnels from one family to the other with [connection_sync]. The kernel refuses them
// while a sync daemon runs: "The synchronization protocol is incompatible with mixed family services".
func (doc *document) checkSyncedFamilies(b *serviceBlock) {
	s := &b.Service
	if doc.sync == nil || s.Forward != forwarding.TUN {
		return
	}
	for _, f := range b.listen {
		otherFamily := func(r config.Real) bool { return r.Address.Is4() != f.at.Addr().Is4() }
		mismatched := slicesx.Filter(s.At(f.at).Real, otherFamily)
		if mismatched != nil {
			doc.report.add(f.place, problem{
				message: fmt.Sprintf("an %s listener with %s servers, "+
					"which the kernel refuses while it synchronises connections",
					family(f.at.Addr()), family(mismatched[0].Address)),
				legal: family(f.at.Addr()) + " real servers for it, or no [connection_sync]",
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
	first := map[string]place{}                      // the first address of each family
	for _, f := range slices.Backward(b.addresses) { // backward, so that earlier addresses overwrite later ones
		addr := f.parsed.Prefix.Addr()
		first[family(addr)] = f.place
		if addr.Is6() && b.Version == 2 {
			doc.report.add(f.place, problem{message: "version 2 supports only IPv4", legal: "version = 3"})
		}
	}
	if b.addressesInvalid {
		return
	}

	_, hasIPv4 := first["IPv4"]
	onlyIPv6 := len(first) > 0 && !hasIPv4
	if b.isSet("checksum") && onlyIPv6 {
		doc.report.add(b.at("checksum"), problem{
			message: "no effect without an IPv4 address: IPv6 has only one form of checksum",
			legal:   "leave it out",
		})
	}
	for _, p := range b.peers {
		_, hasFamily := first[family(p.parsed)]
		switch {
		case len(first) == 0 && p.parsed.Is6():
			doc.report.add(p.place, problem{
				message: "without addresses the election uses IPv4",
				legal:   "the IPv4 addresses of the directors",
			})
		case len(first) > 0 && !hasFamily:
			doc.report.add(p.place, problem{
				message: fmt.Sprintf("an %s peer, but no VIP is %[1]s", family(p.parsed)),
				legal:   "peers of the same families as the addresses",
			})
		}
	}

	peersKnown := !b.peersInvalid && len(b.peers) > 0
	for name, at := range first {
		ofFamily := func(p netip.Addr) bool { return family(p) == name }
		if peersKnown && !slices.ContainsFunc(b.Peers, ofFamily) {
			doc.report.add(at, problem{
				message: fmt.Sprintf("an %s address, but no peer is %[1]s", name),
				legal:   "peers of each family that has addresses, or none for multicast",
			})
		}
	}
}

// onlyRouterFor returns the name of the block's only virtual router if the service has listeners of the other
// family. Such listeners use addresses from the key "also", whose family has no virtual router of its
// own. Otherwise it returns an empty string.
func (b *vrrpBlock) onlyRouterFor(s *serviceBlock) string {
	otherListener := func(f listenField) bool { return f.at.Addr().Is6() != b.Six() }
	if slices.ContainsFunc(s.listen, otherListener) && !b.HasBothFamilies() {
		return config.RouterName(b.Name, b.Six())
	}
	return ""
}
