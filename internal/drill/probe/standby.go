package probe

import (
	"net/netip"

	"github.com/haldir-lb/haldir/internal/api"
)

// Standby maps the virtual addresses that this machine may take over to their interfaces. It is empty except on
// directors.
type Standby map[netip.Addr]string

// StandbyOf returns the Standby of a director with this status.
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
