package nldump

import (
	"context"
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// Offsets in struct ifaddrmsg.
const (
	addressBitsAt  = 1
	addressIndexAt = 4
)

// Addresses lists the addresses of the interface with an index, or of AllInterfaces, ordered by index. In contrast,
// net.Interface.Addrs reads all addresses of the host for each interface.
func Addresses(index int) ([]Address, error) {
	request := make([]byte, unix.SizeofIfAddrmsg)
	binary.NativeEndian.PutUint32(request[addressIndexAt:], uint32(index))
	keep := func(body []byte) (Address, bool) {
		a := decodeAddress(body)
		wanted := index == AllInterfaces || a.Index == index
		return a, wanted && a.Prefix.IsValid()
	}
	all, err := List(context.Background(), unix.RTM_GETADDR, request, keep)
	if errors.Is(err, unix.ENODEV) {
		return nil, nil // the interface is gone
	}
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(all, func(a, b Address) int { return a.Index - b.Index })
	return all, nil
}

func decodeAddress(body []byte) Address {
	if len(body) < unix.SizeofIfAddrmsg {
		return Address{}
	}
	attributes := body[unix.SizeofIfAddrmsg:]
	value := Attribute(attributes, unix.IFA_LOCAL) // if this exists, IFA_ADDRESS may be the address of a peer
	if value == nil {
		value = Attribute(attributes, unix.IFA_ADDRESS)
	}
	address, _ := netip.AddrFromSlice(value)
	index := int(Uint32(body[addressIndexAt:]))
	bits := int(body[addressBitsAt])
	return Address{Index: index, Prefix: netip.PrefixFrom(address, bits)}
}
