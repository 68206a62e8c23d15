package netif

import (
	"cmp"
	"encoding/binary"
	"math"
	"net/netip"
	"slices"
	"strconv"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// The netlink library reads and writes addresses too, but without their metric, and its
// subscription leaves out the protocol and the peer.

// ifaProto is IFA_PROTO of the kernel, which the libraries lack.
const ifaProto = 11

// Offsets in struct ifaddrmsg.
const (
	addressBitsAt  = 1
	addressFlagsAt = 2
	addressScopeAt = 3
	addressIndexAt = 4
)

// scopeNames are the names that the ip command uses for scopes.
var scopeNames = map[int]string{
	unix.RT_SCOPE_UNIVERSE: "global",
	unix.RT_SCOPE_SITE:     "site",
	unix.RT_SCOPE_LINK:     "link",
	unix.RT_SCOPE_HOST:     "host",
}

// decodeAddress reads the body of RTM_NEWADDR and RTM_DELADDR. It leaves out the name of the
// interface, and returns false for a message that has no IP address.
func decodeAddress(data []byte) (heldAddress, bool) {
	if len(data) < unix.SizeofIfAddrmsg {
		return heldAddress{}, false
	}
	bits := int(data[addressBitsAt])
	flags := int(data[addressFlagsAt])
	scope := int(data[addressScopeAt])
	index := binary.NativeEndian.Uint32(data[addressIndexAt:])
	body := data[unix.SizeofIfAddrmsg:]
	if index > math.MaxInt32 {
		return heldAddress{}, false
	}

	h := heldAddress{index: int(index)}
	h.Scope = cmp.Or(scopeNames[scope], strconv.Itoa(scope))
	h.attributes.Scope = h.Scope
	var local, address netip.Addr
	hasOurMetric := false
	for kind, value := range nldump.Attributes(body) {
		switch {
		case kind == unix.IFA_LOCAL:
			local, _ = netip.AddrFromSlice(value)
		case kind == unix.IFA_ADDRESS:
			address, _ = netip.AddrFromSlice(value)
		case kind == unix.IFA_BROADCAST:
			h.attributes.Broadcast, _ = netip.AddrFromSlice(value)
		case kind == unix.IFA_LABEL:
			h.attributes.Label = unix.ByteSliceToString(value)
		case kind == ifaProto && len(value) == 1:
			h.Proto = value[0]
		case kind == unix.IFA_RT_PRIORITY:
			hasOurMetric = slices.Equal(value, ourMetric)
		case kind == unix.IFA_FLAGS && len(value) == 4:
			flags = int(binary.NativeEndian.Uint32(value))
		}
	}

	// If the address has a peer, the prefix length belongs to the peer, and the local address is a single address.
	// Without a peer, IFA_LOCAL equals IFA_ADDRESS, or IFA_LOCAL is missing (IPv6).
	h.Prefix = netip.PrefixFrom(address, bits)
	if local.IsValid() && local != address {
		h.peer = h.Prefix
		h.Prefix = netip.PrefixFrom(local, local.BitLen())
	}

	h.byMetric = hasOurMetric && h.Proto == 0
	if h.byMetric {
		h.Proto = Protocol
	}
	h.Ours = h.Proto == Protocol

	hasFlag := func(flag int) bool { return flags&flag != 0 }
	h.Tentative = hasFlag(unix.IFA_F_TENTATIVE) && !hasFlag(unix.IFA_F_OPTIMISTIC)
	h.secondary = h.Prefix.Addr().Is4() && hasFlag(unix.IFA_F_SECONDARY)
	h.Refused = hasFlag(unix.IFA_F_DADFAILED)
	h.attributes.NoRoute = hasFlag(unix.IFA_F_NOPREFIXROUTE)
	return h, h.Prefix.IsValid()
}

// ourMetric is the value of IFA_RT_PRIORITY that stands for Protocol. The kernel also uses it as the metric of the
// route to the address's network. A smaller metric wins, so this value is large, and the host's own route is preferred.
var ourMetric = binary.NativeEndian.AppendUint32(nil, Protocol<<8|Protocol)

// newAddress returns the body of the RTM_NEWADDR that adds an address.
func newAddress(link Link, prefix netip.Prefix, attrs Attributes, tag addressTag) []byte {
	scope := unix.RT_SCOPE_UNIVERSE
	flags := 0
	broadcast := attrs.Broadcast
	// A VIP on lo or on a tunnel must not become the source of this host's own traffic.
	hidden := link.Loopback || (link.NoARP && prefix.IsSingleIP())
	if hidden {
		scope = unix.RT_SCOPE_HOST
	}
	for number, name := range scopeNames {
		if name == attrs.Scope {
			scope = number
		}
	}
	needsBroadcast := !hidden && prefix.Bits() < 31 // RFC 3021: /31 and /32 have no broadcast address
	if prefix.Addr().Is6() {
		// Usable at once: VRRP ensures that no other host has it.
		flags = unix.IFA_F_NODAD
	} else if needsBroadcast && !broadcast.IsValid() {
		broadcast = lastAddress(prefix)
	}
	if attrs.NoRoute {
		flags |= unix.IFA_F_NOPREFIXROUTE
	}

	body := addressBody(link.Index, prefix)
	body[addressScopeAt] = byte(scope)
	add := func(kind int, value []byte) { body = appendAttribute(body, kind, value) }
	add(unix.IFA_FLAGS, binary.NativeEndian.AppendUint32(nil, uint32(flags)))
	if prefix.Addr().Is6() {
		// Always deprecated, so that connections of this host do not use an address that can
		// move, unless their program selects it (RFC 6724, rule 3).
		lifetimes := nl.IfaCacheInfo{Valid: math.MaxUint32, Prefered: 0}
		add(unix.IFA_CACHEINFO, lifetimes.Serialize())
	} else {
		if broadcast.IsValid() && !broadcast.IsUnspecified() {
			add(unix.IFA_BROADCAST, broadcast.AsSlice())
		}
		if attrs.Label != "" {
			add(unix.IFA_LABEL, nl.ZeroTerminated(attrs.Label))
		}
	}
	add(ifaProto, []byte{Protocol})
	if tag == tagByMetric {
		add(unix.IFA_RT_PRIORITY, ourMetric)
	}
	return body
}

// addressBody returns the body of a message about an address of an interface.
func addressBody(index int, prefix netip.Prefix) []byte {
	family := byte(unix.AF_INET)
	if prefix.Addr().Is6() {
		family = unix.AF_INET6
	}
	body := []byte{family, byte(prefix.Bits()), 0, 0} // no flags, global scope
	body = binary.NativeEndian.AppendUint32(body, uint32(index))
	address := prefix.Addr().AsSlice()
	body = appendAttribute(body, unix.IFA_LOCAL, address)
	return appendAttribute(body, unix.IFA_ADDRESS, address)
}

// appendAttribute appends a netlink attribute to the body of a message.
func appendAttribute(body []byte, kind int, value []byte) []byte {
	return append(body, nl.NewRtAttr(kind, value).Serialize()...)
}

// lastAddress returns the broadcast address of an IPv4 network.
func lastAddress(prefix netip.Prefix) netip.Addr {
	octets := prefix.Addr().As4()
	hostBits := uint32(math.MaxUint32) >> prefix.Bits()
	last := binary.BigEndian.Uint32(octets[:]) | hostBits
	binary.BigEndian.PutUint32(octets[:], last)
	return netip.AddrFrom4(octets)
}
