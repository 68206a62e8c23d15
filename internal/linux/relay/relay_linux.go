package relay

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"

	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Set replaces the relays, and reports whether that changed anything.
func Set(ctx context.Context, want []Relay) (changed bool, err error) {
	changed, err = set(ctx, want)
	if err != nil {
		return false, fmt.Errorf("setting the nftables table %s: %w", RelayTable, explain(err))
	}
	return changed, nil
}

// set begins to record connections, adds those that the host has already, and only then relays the others.
func set(ctx context.Context, want []Relay) (changed bool, err error) {
	var chains []relayChain
	for _, r := range want {
		chain, err := newRelayChain(r)
		if err != nil {
			return false, err
		}
		chains = append(chains, chain)
	}
	if len(chains) > 0 {
		if err := record(ctx, chains); err != nil {
			return false, err
		}
	}
	return syncTables(ctx, relayTable(chains, relayChain.allRules), ipvsTable(ipv4, chains), ipvsTable(ipv6, chains))
}

// relayTable returns the table with some of the rules of each chain.
func relayTable(chains []relayChain, rulesOf func(relayChain) []nft.Rule) nft.Table {
	table := nft.Table{Family: nftables.TableFamilyNetdev, Name: RelayTable, Sets: []nft.Set{fullSet}}
	for _, c := range chains {
		own := c.family.ownSet()
		if !slices.ContainsFunc(table.Sets, func(s nft.Set) bool { return s.Name == own.Name }) {
			table.Sets = append(table.Sets, own)
		}
		table.Chains = append(table.Chains, nft.Chain{
			Name:     ingressChainName(c.Relay),
			Type:     nftables.ChainTypeFilter,
			Hook:     *nftables.ChainHookIngress,
			Priority: *nftables.ChainPriorityFilter,
			Device:   c.In,
			Rules:    rulesOf(c),
		})
	}
	return table
}

// record makes the kernel record new connections. If it has not done so before, record adds those that this host has
// already, as after a failback within a linger, or after a short fault.
func record(ctx context.Context, chains []relayChain) error {
	table := relayTable(chains, relayChain.recordRules)
	begins, err := nft.Extend(ctx, table)
	if err != nil || !begins {
		return err
	}
	addresses := slicesx.Map(chains, func(c relayChain) netip.Addr { return c.Address })
	open, err := tcpconn.List(addresses)
	if err != nil {
		return err
	}
	outgoing, err := tcpconn.ListSourceNAT(addresses)
	if err != nil {
		return err
	}
	keys := make(map[string][][]byte) // by set
	for _, c := range slices.Concat(open, outgoing) {
		set := familyOf(c.Local.Addr()).set
		keys[set] = append(keys[set], keyOf(c))
	}
	for set := range keys {
		if err := nft.AddElements(table, set, keys[set]); err != nil {
			return err
		}
	}
	return nil
}
