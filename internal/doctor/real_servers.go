package doctor

import (
	"net/netip"

	"github.com/haldir-lb/haldir/internal/config"
)

// RealServers lists the addresses of all real servers, except for the director itself.
func RealServers(cfg *config.Config) (list []netip.Addr) {
	if cfg == nil {
		return nil
	}
	for _, service := range cfg.Services {
		for _, real := range service.RemoteServers() {
			list = append(list, real.Address)
		}
	}
	return list
}
