package probe

import (
	"net/netip"

	"github.com/haldir-lb/haldir/internal/api"
)

// Standby maps the VIPs that this machine may take over to their interfaces. It is empty unless the machine is a node.
type Standby map[netip.Addr]string

// StandbyOf returns the Standby of the node with this status.
func StandbyOf(s api.Status) Standby {
	all := make(Standby)
	for _, r := range s.Routers {
		for _, a := range r.Addresses {
			if prefix, err := netip.ParsePrefix(a.Address); err == nil {
				all[prefix.Addr()] = a.Interface
			}
		}
	}
	return all
}
