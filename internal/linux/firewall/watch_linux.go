package firewall

import (
	"context"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// WatchAbsence calls the function absent if no other program has a table in nftables or the old iptables. It then waits
// until that may have changed, or ctx ends. If there is such a table, or after an error, it returns at once.
//
// The kernel reports new tables of nftables. It reports neither those of the old iptables nor the loading of nftables,
// so WatchAbsence looks for these at each value from the channel poll. It loads no module.
func WatchAbsence(ctx context.Context, poll <-chan struct{}, absent func()) {
	loaded := netif.NftablesLoaded()
	if mayExist() {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changed := make(chan struct{}, 1)
	if loaded {
		go func() {
			defer cancel()
			_ = nft.Watch(ctx, func() { syncx.Wake(changed) })
		}()
	}

	absent()
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
			if mayExist() {
				return
			}
		case <-poll:
			legacy, err := legacyTables()
			justLoaded := !loaded && netif.NftablesLoaded()
			if err != nil || len(legacy) > 0 || justLoaded {
				return
			}
		}
	}
}

// mayExist reports whether this host has a firewall, or its tables cannot be read.
func mayExist() bool {
	t, err := ReadTables()
	return err != nil || len(t.NFT) > 0 || len(t.Legacy) > 0
}
