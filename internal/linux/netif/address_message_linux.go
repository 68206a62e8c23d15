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

	"github.com/haldir-lb/haldir/internal/util/nldump"
)

// The netlink library reads and writes addresses too, but without their metric, and its
// subscription leaves out the protocol and the peer.

// ifaProto is IFA_PROTO of the kernel, which the libraries lack.
const ifaProto = 11

// scopeNames are the names that the ip command uses for scopes.
var scopeNames = map[int]string{
	unix.RT_SCOPE_UNIVERSE: "global", unix.RT_SCOPE_SITE: "site", unix.RT_SCOPE_LINK: "link", unix.RT_SCOPE_HOST: "host",
}

// decodeAddress reads the body of RTM_NEWADDR and RTM_DELADDR. It leaves out the name of the
// interface, and returns false for a message that has no IP address.
func decodeAddress(data []byte) (heldAddress, bool) {
	if len(data) < unix.SizeofIfAddrmsg {
		return heldAddress{}, false
	}
	bits := int(data[1])
	flags := int(data[2])
	scope := int(data[3])
	index := binary.NativeEndian.Uint32(data[4:])
	body := data[unix.SizeofIfAddrmsg:]
	if index > 1<<31-1 {
		return heldAddress{}, false
	}
	h := heldAddress{index: int(index)}
	h.Scope = cmp.Or(scopeNames[scope], strconv.Itoa(scope))
	h.has.Scope = h.Scope
	var local, address netip.Addr
	for kind, value := range nldump.Attributes(body) {
		switch {
		case kind == unix.IFA_LOCAL:
			local, _ = netip.AddrFromSlice(value)
		case kind == unix.IFA_ADDRESS:
			address, _ = netip.AddrFromSlice(value)
		case kind == unix.IFA_BROADCAST:
			h.has.Broadcast, _ = netip.AddrFromSlice(value)
		case kind == unix.IFA_LABEL:
			h.has.Label = unix.ByteSliceToString(value)
		case kind == ifaProto && len(value) == 1:
			h.Proto = value[0]
		case kind == unix.IFA_RT_PRIORITY:
			h.byMetric = slices.Equal(value, ourMetric)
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
	h.byMetric = h.byMetric && h.Proto == 0
	if h.byMetric {
		h.Proto = Protocol
	}
	h.Ours = h.Proto == Protocol
	h.Tentative = flags&unix.IFA_F_TENTATIVE != 0 && flags&unix.IFA_F_OPTIMISTIC == 0
	h.secondary = h.Prefix.Addr().Is4() && flags&unix.IFA_F_SECONDARY != 0
	h.Refused = flags&unix.IFA_F_DADFAILED != 0
	h.has.NoRoute = flags&unix.IFA_F_NOPREFIXROUTE != 0
	return h, h.Prefix.IsValid()
}

// ourMetric is the value of IFA_RT_PRIORITY that stands for Protocol. The kernel also uses it as the metric of the
// route to the address's network. A smaller metric wins, so this value is large, and the host's own route is preferred.
var ourMetric = binary.NativeEndian.AppendUint32(nil, Protocol<<8|Protocol)

// newAddress returns the body of the RTM_NEWADDR that adds an address.
func newAddress(link Link, prefix netip.Prefix, with Attributes, tag addressTag) []byte {
	scope := unix.RT_SCOPE_UNIVERSE
	flags := 0
	broadcast := with.Broadcast
	// A virtual address on lo or on a tunnel must not become the source of this host's own
	// traffic.
	hidden := link.Loopback || (link.NoARP && prefix.IsSingleIP())
	if hidden {
		scope = unix.RT_SCOPE_HOST
	}
	for number, name := range scopeNames {
		if name == with.Scope {
			scope = number
		}
	}
	if prefix.Addr().Is6() {
		// Usable at once: VRRP ensures that no other host has it.
		flags = unix.IFA_F_NODAD
	} else if !broadcast.IsValid() && !hidden && prefix.Bits() < 31 { // RFC 3021: /31 and /32 have no broadcast address
		broadcast = lastAddress(prefix)
	}
	if with.NoRoute {
		flags |= unix.IFA_F_NOPREFIXROUTE
	}
	m := addressBody(link.Index, prefix)
	m[3] = byte(scope)
	add := func(kind int, value []byte) { m = append(m, nl.NewRtAttr(kind, value).Serialize()...) }
	add(unix.IFA_FLAGS, binary.NativeEndian.AppendUint32(nil, uint32(flags)))
	if prefix.Addr().Is6() {
		// Always deprecated, so that connections of this host do not use an address that can
		// move, unless their program selects it (RFC 6724, rule 3).
		lifetimes := nl.IfaCacheInfo{IfaCacheinfo: unix.IfaCacheinfo{Valid: math.MaxUint32, Prefered: 0}}
		add(unix.IFA_CACHEINFO, lifetimes.Serialize())
	} else {
		if broadcast.IsValid() && !broadcast.IsUnspecified() {
			add(unix.IFA_BROADCAST, broadcast.AsSlice())
		}
		if with.Label != "" {
			add(unix.IFA_LABEL, nl.ZeroTerminated(with.Label))
		}
	}
	add(ifaProto, []byte{Protocol})
	if tag == tagByMetric {
		add(unix.IFA_RT_PRIORITY, ourMetric)
	}
	return m
}

// addressBody returns the body of a message about an address of an interface.
func addressBody(index int, prefix netip.Prefix) []byte {
	family := byte(unix.AF_INET)
	if prefix.Addr().Is6() {
		family = unix.AF_INET6
	}
	m := []byte{family, byte(prefix.Bits()), 0, 0}
	m = binary.NativeEndian.AppendUint32(m, uint32(index))
	for _, kind := range []int{unix.IFA_LOCAL, unix.IFA_ADDRESS} {
		m = append(m, nl.NewRtAttr(kind, prefix.Addr().AsSlice()).Serialize()...)
	}
	return m
}

// lastAddress returns the broadcast address of an IPv4 network.
func lastAddress(prefix netip.Prefix) netip.Addr {
	a := prefix.Addr().As4()
	host := uint32(math.MaxUint32) >> prefix.Bits()
	return netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, binary.BigEndian.Uint32(a[:])|host)))
}
