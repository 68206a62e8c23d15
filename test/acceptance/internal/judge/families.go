package judge

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// family is a Record narrowed to the clients and the VIP of one IP family, so that the other family can't hide a
// breach.
type family struct {
	Record
	ipv6 bool
}

// families returns the families that have clients, or IPv4 if neither has any.
func (r Record) families() []family {
	only := func(ipv6 bool) family {
		f := family{Record: r, ipv6: ipv6}
		f.Exchanges = slicesx.Filter(r.Exchanges, func(e Exchange) bool { return e.IPv6 == ipv6 })
		f.Addresses = slicesx.Filter(r.Addresses, func(c AddressChange) bool { return c.IPv6 == ipv6 })
		return f
	}
	four, six := only(false), only(true)
	switch {
	case len(six.Exchanges) == 0:
		return []family{four}
	case len(four.Exchanges) == 0:
		return []family{six}
	}
	return []family{four, six}
}

func (f family) label(text string) string {
	if f.ipv6 {
		return text + " (IPv6)"
	}
	return text
}

func (f family) breaches() []Breach {
	found := slices.Concat(f.harmedClients(), f.longGaps(), f.falseClaims(), f.missedEffects())
	for i, b := range found {
		found[i].Text = f.label(b.Text)
	}
	return found
}

func (f family) entries() []entry {
	all := slices.Concat(f.steadyEntries(), f.clientEntries(), f.addressEntries())
	for i, e := range all {
		all[i].clients = f.label(e.clients)
	}
	return all
}
