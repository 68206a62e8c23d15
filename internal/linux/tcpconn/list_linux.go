package tcpconn

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// List returns the open connections at some addresses: the sockets of this host, and the connections that destination
// NAT passes on, as for a port that a container publishes.
func List(addresses []netip.Addr) ([]Connection, error) {
	wanted := setOf(addresses)
	sockets, err := readSockets(wanted)
	if err != nil {
		return nil, err
	}
	all, err := incoming.read(wanted)
	if err != nil {
		return nil, err
	}
	translated := setOf(all)
	for _, s := range sockets {
		if !translated[s.Connection] {
			all = append(all, s.Connection)
		}
	}
	return all, nil
}

// ListSourceNAT returns the open connections to which source NAT has given one of the addresses.
func ListSourceNAT(addresses []netip.Addr) ([]Connection, error) {
	return outgoing.read(setOf(addresses))
}

// Stranded returns the sockets at those of the addresses that this host does not have.
func Stranded(addresses []netip.Addr) ([]Socket, error) {
	sockets, err := readSockets(setOf(addresses))
	if err != nil {
		return nil, err
	}
	local := make(map[netip.Addr]bool)
	for _, s := range sockets {
		address := s.Local.Addr()
		if _, known := local[address]; known {
			continue
		}
		local[address], err = isLocal(address)
		if err != nil {
			return nil, err
		}
	}
	stranded := func(s Socket) bool { return !local[s.Local.Addr()] }
	return slicesx.Filter(sockets, stranded), nil
}

// isLocal reports whether this host accepts packets for an address, because an interface has it or by a local route.
func isLocal(address netip.Addr) (bool, error) {
	if HasLocalRoute(address) {
		return true, nil
	}
	assigned, err := nldump.Addresses(nldump.AllInterfaces) // the route does not show an address in a VRF
	if err != nil {
		return false, fmt.Errorf("reading the addresses of the host: %w", err)
	}
	isAddress := func(a nldump.Address) bool { return a.Prefix.Addr() == address }
	return slices.ContainsFunc(assigned, isAddress), nil
}

func setOf[T comparable](list []T) map[T]bool {
	set := make(map[T]bool, len(list))
	for _, element := range list {
		set[element] = true
	}
	return set
}
