package nldump

import (
	"context"
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// AllInterfaces makes Addresses list the addresses of the whole host.
const AllInterfaces = 0

// Address is an IP address with the index of its interface.
type Address struct {
	Index  int
	Prefix netip.Prefix
	Flags  uint8 // such as unix.IFA_F_TENTATIVE
}

// Offsets in struct ifaddrmsg.
const (
	addressBitsAt  = 1
	addressFlagsAt = 2
	addressIndexAt = 4
)

// Addresses lists the addresses of the interface with an index, or of AllInterfaces, ordered by index. In contrast,
// net.Interface.Addrs reads all addresses of the host for each interface.
func Addresses(index int) ([]Address, error) {
	all, err := AddressMessages(context.Background(), index, decodeAddress)
	slices.SortStableFunc(all, func(a, b Address) int { return a.Index - b.Index })
	return all, err
}

// AddressMessages is like Addresses for a caller that needs more of an address than Address has. The function keep
// gets the body of each RTM_NEWADDR, as in List. The order is that of the kernel.
func AddressMessages[T any](ctx context.Context, index int, keep func(body []byte) (T, bool)) ([]T, error) {
	request := make([]byte, unix.SizeofIfAddrmsg)
	binary.NativeEndian.PutUint32(request[addressIndexAt:], uint32(index))
	all, err := List(ctx, unix.RTM_GETADDR, request, func(body []byte) (none T, ok bool) {
		if len(body) < unix.SizeofIfAddrmsg {
			return none, false
		}
		if index != AllInterfaces && addressIndex(body) != index {
			return none, false
		}
		return keep(body)
	})
	if errors.Is(err, unix.ENODEV) {
		return nil, nil // the interface is gone
	}
	return all, err
}

func addressIndex(body []byte) int { return int(Uint32(body[addressIndexAt:])) }

func decodeAddress(body []byte) (Address, bool) {
	attributes := body[unix.SizeofIfAddrmsg:]
	value := Attribute(attributes, unix.IFA_LOCAL) // if this exists, IFA_ADDRESS may be the address of a peer
	if value == nil {
		value = Attribute(attributes, unix.IFA_ADDRESS)
	}
	address, _ := netip.AddrFromSlice(value)
	prefix := netip.PrefixFrom(address, int(body[addressBitsAt]))
	return Address{Index: addressIndex(body), Prefix: prefix, Flags: body[addressFlagsAt]}, prefix.IsValid()
}
