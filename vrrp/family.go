package vrrp

import (
	"fmt"
	"net/netip"
)

// Family is the IP version that carries the adverts of a virtual router.
type Family uint8

const (
	// The two IP families.
	IPv4 Family = 4
	IPv6 Family = 6
)

// String returns "IPv4" or "IPv6".
func (f Family) String() string { return fmt.Sprintf("IPv%d", uint8(f)) }

// FamilyOf returns the family of an address. Everything that is not IPv4 counts as IPv6.
func FamilyOf(a netip.Addr) Family {
	if a.Is4() {
		return IPv4
	}
	return IPv6
}

// Group is the multicast group of VRRP over IPv4 (RFC 9568, section 5.1.1.2).
var Group = netip.AddrFrom4([4]byte{224, 0, 0, 18})

// Group6 is the multicast group of VRRP over IPv6 (RFC 9568, section 5.1.2.2).
var Group6 = netip.AddrFrom16([16]byte{0: 0xff, 1: 0x02, 15: 0x12})

// Group returns the multicast group of the family.
func (f Family) Group() netip.Addr {
	if f == IPv6 {
		return Group6
	}
	return Group
}

// unspecified returns 0.0.0.0 or ::.
func (f Family) unspecified() netip.Addr {
	if f == IPv6 {
		return netip.IPv6Unspecified()
	}
	return netip.IPv4Unspecified()
}

// addressLen returns the length of an address in bytes.
func (f Family) addressLen() int { return f.Group().BitLen() / 8 }

// isPlain reports whether packets can carry the address: IPv4 or IPv6 without a zone, but not
// IPv4 mapped to IPv6.
func isPlain(a netip.Addr) bool {
	if a.Is6() {
		return !a.Is4In6() && a.Zone() == ""
	}
	return a.Is4()
}

// isPlainPair reports whether a packet can carry both addresses: they are plain, and of the same family.
func isPlainPair(a, b netip.Addr) bool {
	return isPlain(a) && isPlain(b) && FamilyOf(a) == FamilyOf(b)
}
