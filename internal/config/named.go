package config

import (
	"fmt"
	"net/netip"
	"slices"
)

// named is an interface or address that this host should have if it is a director.
type named struct {
	place
	name        string
	consequence string // of its absence
}

// name records that f names an interface or an address.
func (l *loader) name(f field[string], name, consequence string) {
	if f.good && name != "" {
		l.named = append(l.named, named{f.place, name, consequence})
	}
}

// warnMissing warns of interfaces and addresses that this host lacks.
func (doc *document) warnMissing() {
	for _, n := range doc.named {
		doc.warnLacking(n)
	}
}

// warnLacking warns if this host is a director, and lacks an interface or address.
func (doc *document) warnLacking(n named) {
	if !doc.here || doc.opt.Interfaces == nil || doc.unlisted != nil { // checkInterfaces reports that error
		return
	}
	if address, err := netip.ParseAddr(n.name); err == nil {
		if doc.host.unlisted == nil && doc.host.lacks(address) {
			doc.report.warn(n.place, problem{message: "this host does not have this address: " + n.consequence, legal: "the name of an interface, which works on all directors"})
		}
	} else if !slices.Contains(doc.interfaces, n.name) {
		doc.report.warn(n.place, problem{
			message: fmt.Sprintf("this host has no interface %q now: %s until it exists", n.name, n.consequence),
			legal:   alternatives(doc.interfaces), suggestion: nearestQuoted(n.name, doc.interfaces),
		})
	}
}

// lacks reports whether an address is neither a virtual one nor one of this host.
func (h *host) lacks(address netip.Addr) bool {
	return !h.vips[address] && !slices.ContainsFunc(h.addresses, func(a HostAddress) bool { return a.Prefix.Addr() == address })
}
