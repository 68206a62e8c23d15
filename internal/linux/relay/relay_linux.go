package relay

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"

	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
)

// Set replaces the relays, and reports whether that changed anything.
func Set(ctx context.Context, want []Relay) (changed bool, err error) {
	changed, err = set(ctx, want)
	if err != nil {
		return false, fmt.Errorf("setting the nftables table %s: %w", RelayTable, explain(err))
	}
	return changed, nil
}

// set begins to record connections, adds those that the host has already, and only then relays the others. For the
// exception, see Relay.Urgent.
func set(ctx context.Context, want []Relay) (changed bool, err error) {
	var chains []relayChain
	for _, r := range want {
		chain, err := newRelayChain(r)
		if err != nil {
			return false, err
		}
		chains = append(chains, chain)
	}
	begins := false
	if len(chains) > 0 {
		if begins, err = record(ctx, chains); err != nil {
			return false, err
		}
	}
	table := relayTable(chains, relayChain.allRules)
	changed, err = syncTables(ctx, table, ipvsTable(ipv4, chains), ipvsTable(ipv6, chains))
	return begins || changed, err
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

// firstRules returns the rules that precede the search for the connections of this host.
func (c relayChain) firstRules() []nft.Rule {
	if c.Urgent {
		return c.allRules()
	}
	return c.recordRules()
}

// record makes the kernel record new connections. If it has not done so before, record adds those that this host has
// already, as after a failback within a linger, or after a short fault.
func record(ctx context.Context, chains []relayChain) (begins bool, err error) {
	table := relayTable(chains, relayChain.firstRules)
	begins, err = nft.Extend(ctx, table)
	if err != nil || !begins {
		return false, err
	}
	urgentServices := func(c relayChain) bool { return c.Urgent && c.IPVS.Via.IsValid() }
	if slices.ContainsFunc(chains, urgentServices) {
		if _, err := syncTables(ctx, ipvsTable(ipv4, chains), ipvsTable(ipv6, chains)); err != nil {
			return false, err
		}
	}
	return true, recordOpen(table, chains)
}

// recordOpen adds the open connections of this host to the sets of a table. With connection tracking, the search takes
// 20 ms or more. So an urgent relay has it only if the host accepts packets for the address, as in its own linger.
func recordOpen(table nft.Table, chains []relayChain) error {
	var addresses []netip.Addr
	for _, c := range chains {
		if !c.Urgent || tcpconn.HasLocalRoute(c.Address) {
			addresses = append(addresses, c.Address)
		}
	}
	if len(addresses) == 0 {
		return nil
	}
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
