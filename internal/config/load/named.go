package load

import (
	"fmt"
	"net/netip"
	"slices"
)

// name notes the interface or address in f as one that a director should have.
func (l *loader) name(f field[string], name, consequence string) {
	if f.good && name != "" {
		l.deferred = append(l.deferred, func(doc *document) { doc.warnLacking(f.place, name, consequence) })
	}
}

// warnLacking warns if this host is a director, and lacks an interface or address.
func (doc *document) warnLacking(at place, name, consequence string) {
	if !doc.here || doc.opt.Interfaces == nil || doc.unlisted != nil { // checkInterfaces reports that error
		return
	}
	if address, err := netip.ParseAddr(name); err == nil {
		if doc.host.unlisted == nil && doc.host.lacks(address) {
			doc.report.warn(at, problem{
				message: "this host does not have this address: " + consequence,
				legal:   "the name of an interface, which works on all nodes",
			})
		}
	} else if !slices.Contains(doc.interfaces, name) {
		doc.report.warn(at, problem{
			message:    fmt.Sprintf("this host has no interface %q now: %s until it exists", name, consequence),
			legal:      alternatives(doc.interfaces),
			suggestion: nearestQuoted(name, doc.interfaces),
		})
	}
}

// lacks reports whether an address is neither a virtual address nor an address of this host.
func (h *host) lacks(address netip.Addr) bool {
	same := func(a HostAddress) bool { return a.Prefix.Addr() == address }
	return !h.vips[address] && !slices.ContainsFunc(h.addresses, same)
}
