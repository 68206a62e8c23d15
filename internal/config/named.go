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
	if !doc.here || doc.opt.Interfaces == nil {
		return
	}
	interfaces, err := doc.opt.Interfaces()
	if err != nil {
		return // checkInterfaces reports it
	}
	all := slices.Clone(doc.named)
	for blocks, primary := range doc.tracks {
		for _, b := range blocks {
			if b.Kind == TrackInterface && b.Subject != primary {
				all = append(all, named{b.subject, b.Subject, "the tracker is down"})
			}
		}
	}
	for _, n := range all {
		if address, err := netip.ParseAddr(n.name); err == nil {
			if doc.host.loadedOwn() && doc.host.lacks(address) {
				doc.report.warn(n.place, problem{message: "this host does not have this address: " + n.consequence, legal: "the name of an interface, which works on all directors"})
			}
		} else if !slices.Contains(interfaces, n.name) {
			doc.report.warn(n.place, problem{
				message: fmt.Sprintf("this host has no interface %q now: %s until it exists", n.name, n.consequence),
				legal:   alternatives(interfaces), suggestion: nearestQuoted(n.name, interfaces),
			})
		}
	}
}

// lacks reports whether an address is neither a virtual one nor one of this host.
func (h *host) lacks(address netip.Addr) bool {
	return !h.vips[address] && !slices.ContainsFunc(h.addresses, func(a HostAddress) bool { return a.Prefix.Addr() == address })
}
