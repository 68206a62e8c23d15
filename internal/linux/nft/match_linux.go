package nft

import (
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Equals compares register 1 with data.
func Equals(data []byte) *expr.Cmp { return &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: data} }

// matchMeta matches a property of the packet.
func matchMeta(key expr.MetaKey, value byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, Equals([]byte{value})}
}

// MatchBytes matches data at an offset in a header.
func MatchBytes(header expr.PayloadBase, offset uint32, data []byte) []expr.Any {
	load := &expr.Payload{DestRegister: 1, Base: header, Offset: offset, Len: uint32(len(data))}
	return []expr.Any{load, Equals(data)}
}

// MatchIP matches a packet's IP family, one of its addresses, and its protocol. The address is expected at offset4 in
// an IPv4 header, or at offset6 in an IPv6 header.
func MatchIP(address netip.Addr, offset4, offset6 uint32, protocol byte) []expr.Any {
	family := byte(unix.NFPROTO_IPV4)
	offset := offset4
	if address.Is6() {
		family = unix.NFPROTO_IPV6
		offset = offset6
	}
	return slices.Concat(
		matchMeta(expr.MetaKeyNFPROTO, family),
		MatchBytes(expr.PayloadBaseNetworkHeader, offset, address.AsSlice()),
		matchMeta(expr.MetaKeyL4PROTO, protocol),
	)
}

// HasAnyBit loads a value into register 1, and matches if it has at least one of the bits.
func HasAnyBit(load expr.Any, bits []byte) []expr.Any {
	none := make([]byte, len(bits))
	return []expr.Any{
		load,
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: uint32(len(bits)), Mask: bits, Xor: none},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: none},
	}
}
