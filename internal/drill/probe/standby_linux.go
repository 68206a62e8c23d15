package probe

import (
	"errors"
	"fmt"
	"sync"

	"github.com/haldir-lb/haldir/internal/linux/netif"
)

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
