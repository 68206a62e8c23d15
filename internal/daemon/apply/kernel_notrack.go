package apply

import (
	"context"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/notrack"
)

func (k *Kernel) SetNoTrack(ctx context.Context, rules []notrack.Rule) (bool, error) {
	return notrack.Set(ctx, rules)
}

// OriginalSysctl returns the value that a numeric kernel parameter would have if haldir didn't set it.
func (k *Kernel) OriginalSysctl(path string) (int, error) {
	return netif.OriginalSysctl(k.sysctls, path)
}
