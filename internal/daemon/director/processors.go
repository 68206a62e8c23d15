package director

import (
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/notify"
)

// fewAddresses is up to how many virtual addresses a status or a reload is short.
const fewAddresses = 16

// fitsOneProcessor reports whether all work of the director is so short that a takeover can wait for it. That rules out
// services, whose connection table may be large. It also rules out programs: the runtime keeps its processor until the
// kernel has found a program on the disk.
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
