package load

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
)

// expectOnHost records that a node should have the interface or address in f.
func (l *loader) expectOnHost(f field[string], name, consequence string) {
	if f.good && name != "" {
		check := func(doc *document) { doc.warnIfMissing(f.place, name, consequence) }
		l.deferred = append(l.deferred, check)
	}
}

// warnIfMissing warns if this host is one of the nodes and lacks an interface or address.
func (doc *document) warnIfMissing(at place, name, consequence string) {
	interfacesKnown := doc.opt.Interfaces != nil && doc.listErr == nil // checkInterfaces reports the error
	if !doc.isDirector || !interfacesKnown {
		return
	}
	if address, err := netip.ParseAddr(name); err == nil {
		if doc.host.listErr == nil && doc.host.isUnknownAddress(address) {
			doc.report.warn(at, problem{
				message: "this host does not have this address: " + consequence,
				legal:   "the name of an interface, which works on all nodes",
				risk:    config.RiskMismatch,
			})
		}
	} else if !slices.Contains(doc.interfaces, name) {
		doc.report.warn(at, problem{
			message:    fmt.Sprintf("this host has no interface %q now: %s until it exists", name, consequence),
			legal:      alternatives(doc.interfaces),
			suggestion: nearestQuoted(name, doc.interfaces),
			risk:       config.RiskMismatch,
		})
	}
}

// isUnknownAddress reports whether an address is neither a VIP nor an address of this host.
func (h *host) isUnknownAddress(address netip.Addr) bool {
	same := func(a HostAddress) bool { return a.Prefix.Addr() == address }
	return !h.vips[address] && !slices.ContainsFunc(h.addresses, same)
}
