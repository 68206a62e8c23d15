package director

import (
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/notify"
)

// fewAddresses is the most VIPs for which a status request or a reload still counts as quick; see fitsOneProcessor.
const fewAddresses = 16

// fitsOneProcessor reports whether the director can run on a single processor with this config, because all its work is
// quick enough for a takeover to wait behind it. That rules out IPVS services, whose connection table may be large. It
// also rules out running commands, because the Go runtime holds on to the processor until the kernel has found the
// executable on disk.
func fitsOneProcessor(c *config.Config) bool {
	addresses := 0
	for _, block := range c.Blocks() {
		if block.Move != nil || len(block.Units) > 0 {
			return false
		}
		addresses += len(block.Addresses)
	}
	return addresses <= fewAddresses && len(c.Services) == 0 && !notify.RunsPrograms(c)
}
