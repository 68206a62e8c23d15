//go:build !linux

package nldump

import (
	"net"
	"net/netip"
)

// Addresses lists the addresses of the interface with an index, or of AllInterfaces.
func Addresses(index int) ([]Address, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	var all []Address
	for _, ifi := range interfaces {
		if index != AllInterfaces && index != ifi.Index {
			continue
		}
		addresses, err := ifi.Addrs()
		if err != nil {
			return nil, err
		}
		for _, a := range addresses {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil {
				all = append(all, Address{Index: ifi.Index, Prefix: prefix})
			}
		}
	}
	return all, nil
}
