package probe

import (
	"errors"
	"fmt"
	"net/netip"
	"sync"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/linux/netif"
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

// accept makes the kernel accept packets from the VIPs even while this machine holds them, because real servers might
// answer clients directly from these addresses. It returns a function that restores the kernel parameters.
func (s Standby) accept(targets []Target) (restore func() error, err error) {
	var changed []string
	restore = sync.OnceValue(func() (err error) {
		for _, path := range changed {
			err = errors.Join(err, netif.WriteSysctl(path, "0"))
		}
		return err
	})
	for _, t := range targets {
		name, mayTakeOver := s[t.Address.Addr()]
		if !mayTakeOver || t.Address.Addr().Is6() {
			continue // IPv6 has no such restriction
		}
		path := "net/ipv4/conf/" + name + "/accept_local"
		value, err := netif.ReadSysctl(path)
		if err == nil && value == "0" {
			err = netif.WriteSysctl(path, "1")
			if err == nil {
				changed = append(changed, path)
			}
		}
		if err != nil {
			refused := fmt.Errorf("making the kernel accept answers from %s after a takeover: %w",
				t.Address.Addr(), err)
			return nil, errors.Join(refused, restore())
		}
	}
	return restore, nil
}
