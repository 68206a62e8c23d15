package relay

import (
	"context"
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
)

// chainName returns a name that differs for each value.
func chainName(value any) string {
	sum := fnv.New64a()
	_, _ = fmt.Fprint(sum, value)
	return fmt.Sprintf("address-%016x", sum.Sum64())
}

// syncTables brings tables into the kernel. It does not load nftables only to find that there is nothing to remove.
func syncTables(ctx context.Context, tables ...nft.Table) (changed bool, err error) {
	hasChains := func(t nft.Table) bool { return len(t.Chains) > 0 }
	if !slices.ContainsFunc(tables, hasChains) && !netif.NftablesLoaded() {
		return false, nil
	}
	return nft.Sync(ctx, tables...)
}

// Try returns an error if this kernel lacks something that a linger needs. It changes nothing.
func Try() error {
	if _, err := tcpconn.List(nil); err != nil {
		return err
	}
	example := netip.AddrFrom4([4]byte{192, 0, 2, 1})
	services := Ports{{Protocol: tcp, From: 1, To: 2}}
	relay, err := newRelayChain(Relay{Address: example, In: "lo", Out: "lo", Services: services})
	if err != nil {
		return err
	}
	relays := relayTable([]relayChain{relay}, relayChain.allRules)
	arp, inet := hiddenTables([]Hidden{{Address: example, Services: services, In: "lo"}})
	return explain(nft.Try(relays, arp, inet))
}

// explain adds the cause if the kernel lacks a feature.
func explain(err error) error {
	if !nft.LacksFeature(err) {
		return err
	}
	return fmt.Errorf("this kernel lacks nftables, its families netdev and arp, the expression dup, "+
		"or the lookup in dynamic sets of Linux 5.4 (remedy: modprobe -a nft_dup_netdev "+
		"nft_dup_ipv4 nft_dup_ipv6, and list them in /etc/modules-load.d, for a container on its host; "+
		"on an older kernel, remove linger): %w", err)
}
