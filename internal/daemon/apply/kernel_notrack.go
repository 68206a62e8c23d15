package apply

import (
	"context"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/notrack"
)

func (k *Kernel) SetNoTrack(ctx context.Context, rules []notrack.Rule) (bool, error) {
	return notrack.Set(ctx, rules)
}

// OriginalSysctl returns the number that a kernel parameter has when haldir does not set it.
func (k *Kernel) OriginalSysctl(path string) (int, error) {
	return netif.OriginalSysctl(k.sysctls, path)
}
