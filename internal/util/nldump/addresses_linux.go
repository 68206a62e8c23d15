package nldump

import (
	"context"
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// Addresses lists the addresses of the interface with an index, or of AllInterfaces, ordered by index. In contrast,
// net.Interface.Addrs reads all addresses of the host for each interface.
func Addresses(index int) ([]Address, error) {
	request := binary.NativeEndian.AppendUint32(make([]byte, 4), uint32(index)) // struct ifaddrmsg
	all, err := List(context.Background(), unix.RTM_GETADDR, request, func(body []byte) (Address, bool) {
		a := decodeAddress(body)
		return a, a.Prefix.IsValid() && (index == AllInterfaces || a.Index == index)
	})
	if errors.Is(err, unix.ENODEV) {
		return nil, nil // the interface is gone
	}
	slices.SortStableFunc(all, func(a, b Address) int { return a.Index - b.Index })
	return all, err
}

func decodeAddress(body []byte) Address {
	if len(body) < unix.SizeofIfAddrmsg {
		return Address{}
	}
	attributes := body[unix.SizeofIfAddrmsg:]
	value := Attribute(attributes, unix.IFA_LOCAL) // then IFA_ADDRESS may be that of a peer
	if value == nil {
		value = Attribute(attributes, unix.IFA_ADDRESS)
	}
	address, _ := netip.AddrFromSlice(value)
	return Address{Index: int(Uint32(body[4:])), Prefix: netip.PrefixFrom(address, int(body[1]))}
}
