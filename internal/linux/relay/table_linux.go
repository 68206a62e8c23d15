package relay

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// chainName derives an nftables chain name from a hash of value's text, so the same value gives the same name in every
// process.
func chainName(value any) string {
	sum := fnv.New64a()
	_, _ = fmt.Fprint(sum, value)
	return fmt.Sprintf("address-%016x", sum.Sum64())
}

// syncTables makes the kernel's nftables tables match the given ones, and reports whether anything changed. If they're
// all empty and nftables isn't loaded, it does nothing, so that the module isn't loaded just to find that there's
// nothing to remove.
func syncTables(ctx context.Context, tables ...nft.Table) (changed bool, err error) {
	hasChains := func(t nft.Table) bool { return len(t.Chains) > 0 }
	if !slices.ContainsFunc(tables, hasChains) && !netif.NftablesLoaded() {
		return false, nil
	}
	return nft.Sync(ctx, tables...)
}

// Documentation addresses that stand in for a VIP in trial rules, which never take effect.
var (
	example  = netip.AddrFrom4([4]byte{192, 0, 2, 1})
	example6 = netip.MustParseAddr("2001:db8::1")
)

// Try returns an error if this kernel lacks something that a linger needs. It doesn't change any rules, but it does
// make the kernel load the modules for them.
func Try() error {
	if _, err := tcpconn.List(nil); err != nil {
		return err
	}
	services := Ports{{Protocol: tcp, From: 1, To: 2}}
	relay, err := newRelayChain(Relay{Address: example, In: "lo", Out: "lo", Services: services, Watch: true})
	if err != nil {
		return err
	}
	relays := relayTable([]relayChain{relay}, true /* complete */)
	hidden := []Hidden{{Address: example, Services: services, In: "lo"}}
	arp, inet := hiddenTables(hidden, probeRequests, false /* tracks */)
	if err := nft.Try(relays, arp, inet); err != nil {
		return explain(err)
	}
	loadIPVSModules(example, services)
	loadIPVSModules(example6, services)
	return nil
}

// loadIPVSModules makes the kernel load the modules for relaying IPVS connections in the address's IP family, by trying
// such rules. It ignores failures, since not every linger needs those rules.
func loadIPVSModules(address netip.Addr, ports Ports) {
	chain, err := newRelayChain(Relay{Address: address, In: "lo", Out: "lo", IPVS: Unknown{Via: address, Ports: ports}})
	if err == nil {
		_ = nft.Try(ipvsTable(chain.family, []relayChain{chain}))
	}
}

// isForbidden reports whether an nftables error means that this process may set rules, but not rules that modify
// packets; see ErrForbidden. To tell that from having no permission at all, it tries rules that modify nothing.
func isForbidden(err error) bool {
	if !errors.Is(err, fs.ErrPermission) {
		return false
	}
	return nft.Try(hiddenTables([]Hidden{{Address: example}}, dropRequests, false /* tracks */)) == nil
}

// explain adds the cause and a remedy to an nftables error if the kernel lacks or forbids a feature. It returns other
// errors unchanged.
func explain(err error) error {
	if isForbidden(err) {
		return ErrForbidden
	}
	if !nft.LacksFeature(err) {
		return err
	}
	return fmt.Errorf("this kernel lacks nftables, its families netdev and arp, the expression dup, "+
		"or the lookup in dynamic sets of Linux 5.4%s: %w",
		phrase.Remedy("modprobe -a nft_dup_netdev nft_dup_ipv4 nft_dup_ipv6, "+
			"and list them in /etc/modules-load.d, for a container on its host; "+
			"on an older kernel, remove linger and max_pause"), err)
}
