package apply

import (
	"context"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/notrack"
)

func (h *Kernel) SetNoTrack(ctx context.Context, rules []notrack.Rule) (bool, error) {
	return notrack.Set(ctx, rules)
}

// OriginalSysctl returns the number that a kernel parameter has when haldir does not set it.
func (h *Kernel) OriginalSysctl(path string) (int, error) {
	return netif.OriginalSysctl(h.sysctls, path)
}
