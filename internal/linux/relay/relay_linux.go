package relay

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"

	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

func relayTable() *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyNetdev, Name: RelayTable}
}

// Set replaces the relays, and reports whether that changed anything.
func Set(ctx context.Context, want []Relay) (changed bool, err error) {
	changed, err = withConn(len(want), func(conn *nftables.Conn) (bool, error) {
		return set(ctx, conn, want)
	})
	if err != nil {
		return false, fmt.Errorf("setting the nftables table %s: %w", RelayTable, err)
	}
	return changed, nil
}

// set begins to record connections, adds those that the host has already, and only then relays the others.
func set(ctx context.Context, conn *nftables.Conn, want []Relay) (changed bool, err error) {
	diff, err := compare(ctx, conn, relayTable(), want)
	if err != nil {
		return false, err
	}
	if !diff.hasChanges() {
		return false, nil
	}

	var chains []relayChain
	for _, r := range diff.missing {
		chain, err := newRelayChain(diff.table, r)
		if err != nil {
			return false, err
		}
		if err := chain.record(conn); err != nil {
			return false, err
		}
		chains = append(chains, chain)
	}
	if err := recordOpen(conn, chains); err != nil {
		return true, err
	}
	for _, chain := range chains {
		chain.forward(conn)
	}
	diff.removeSurplus(conn)
	return true, conn.Flush()
}

// recordOpen records the connections that this host has already, as after a failback within a linger, or after a short
// fault.
func recordOpen(conn *nftables.Conn, chains []relayChain) error {
	const perMessage = 500 // the length of a netlink attribute is limited
	if len(chains) == 0 {
		return nil
	}
	if err := conn.Flush(); err != nil { // from now on, the kernel records new connections
		return err
	}
	addresses := slicesx.Map(chains, func(c relayChain) netip.Addr { return c.Address })
	open, err := tcpconn.List(addresses)
	if err != nil {
		return err
	}
	elements := make(map[netip.Addr][]nftables.SetElement)
	for _, c := range open {
		address := c.Local.Addr()
		elements[address] = append(elements[address], nftables.SetElement{Key: keyOf(c)})
	}
	for _, chain := range chains {
		for batch := range slices.Chunk(elements[chain.Address], perMessage) {
			if err := conn.SetAddElements(chain.own, batch); err != nil {
				return err
			}
			if err := conn.Flush(); err != nil {
				return err
			}
		}
	}
	return nil
}
