package config

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// ExtraAddress is an address that moves with a virtual router, with its attributes.
type ExtraAddress struct {
	Prefix netip.Prefix // host bits kept
	// Interface is the interface that gets the address. Empty means the interface of the router.
	Interface string
	Label     string     // IPv4: at most 15 characters; may be empty
	Scope     string     // "global", "site", "link" or "host"; empty means the kernel's choice
	Broadcast netip.Addr // IPv4; the zero value means the kernel's choice
}

// Advertised returns an entry of v.Addresses together with its attributes.
func (v *VRRP) Advertised(prefix netip.Prefix) ExtraAddress {
	e, _ := slicesx.Find(v.Attributes, func(e ExtraAddress) bool { return e.Prefix == prefix })
	e.Prefix = prefix
	return e
}

// Placed returns the addresses of v.VIPs with their attributes. The field Interface is never left to the default.
func (v *VRRP) Placed() []ExtraAddress {
	all := slices.Concat(slicesx.Map(v.Addresses, v.Advertised), v.Also)
	for i := range all {
		all[i].Interface = cmp.Or(all[i].Interface, v.Interface)
	}
	return all
}

// InterfaceOf returns the interface that gets one of v.VIPs. A link-local address can be on several interfaces, in which
// case the advertised one counts. Use Placed to go through all addresses.
func (v *VRRP) InterfaceOf(address netip.Addr) string {
	matches := func(p netip.Prefix) bool { return p.Addr() == address }
	if prefix, advertised := slicesx.Find(v.Addresses, matches); advertised {
		return cmp.Or(v.Advertised(prefix).Interface, v.Interface)
	}
	e, _ := slicesx.Find(v.Also, func(e ExtraAddress) bool { return matches(e.Prefix) })
	return cmp.Or(e.Interface, v.Interface)
}

// Interfaces lists the interfaces with addresses of the router. The interface of its adverts comes first.
func (v *VRRP) Interfaces() []string {
	all := []string{v.Interface}
	for _, e := range slices.Concat(v.Attributes, v.Also) {
		if e.Interface != "" && !slices.Contains(all, e.Interface) {
			all = append(all, e.Interface)
		}
	}
	return all
}

// Text formats the address as in a configuration file.
func (e ExtraAddress) Text() string {
	return e.Prefix.String() +
		optionText(e.Interface != "", "dev", e.Interface) +
		optionText(e.Label != "", "label", e.Label) +
		optionText(e.Scope != "", "scope", e.Scope) +
		optionText(e.Broadcast.IsValid(), "broadcast", e.Broadcast.String())
}
