package relay

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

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

// difference is what has to change in a table that has one chain for each wanted value.
type difference[T any] struct {
	table   *nftables.Table
	missing []T               // the wanted values that have no chain
	surplus []*nftables.Chain // the chains that belong to no wanted value
	unused  bool              // no value is wanted
}

// compare reads the chains of a table, and compares them with the wanted values.
func compare[T any](ctx context.Context, conn *nftables.Conn, table *nftables.Table, want []T) (difference[T], error) {
	d := difference[T]{table: table, unused: len(want) == 0}
	chains, err := readChains(ctx, conn, table)
	if err != nil {
		return d, err
	}
	d.surplus = chains
	for _, value := range want {
		name := chainName(value)
		i := slices.IndexFunc(d.surplus, func(c *nftables.Chain) bool { return c.Name == name })
		if i < 0 {
			d.missing = append(d.missing, value)
		} else {
			d.surplus = slices.Delete(d.surplus, i, i+1)
		}
	}
	return d, nil
}

// readChains returns the chains of a table. A kernel without nftables has none.
func readChains(ctx context.Context, conn *nftables.Conn, table *nftables.Table) ([]*nftables.Chain, error) {
	isOurs := func(t *nftables.Table) bool { return t.Name == table.Name }
	tables, err := conn.ListTablesOfFamily(table.Family)
	if nft.Unsupported(err) || errors.Is(err, unix.EINVAL) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(tables, isOurs) {
		return nil, nil
	}
	chains, err := nft.Read(ctx, func(*nftables.Conn) ([]*nftables.Chain, error) {
		return conn.ListChainsOfTableFamily(table.Family)
	})
	if err != nil {
		return nil, err
	}
	inOtherTable := func(c *nftables.Chain) bool { return !isOurs(c.Table) }
	return slices.DeleteFunc(chains, inOtherTable), nil
}

func (d difference[T]) hasChanges() bool { return len(d.missing) > 0 || len(d.surplus) > 0 }

// removeSurplus adds the removal of the surplus chains to the next transaction. If no value is wanted, it removes the
// whole table.
func (d difference[T]) removeSurplus(conn *nftables.Conn) {
	if d.unused && len(d.surplus) > 0 {
		nft.Remove(conn, d.table)
		return
	}
	for _, c := range d.surplus {
		chain := &nftables.Chain{Table: d.table, Name: c.Name}
		conn.FlushChain(chain)
		conn.DelChain(chain)
	}
}

// addRules adds rules to the end of a chain.
func addRules(conn *nftables.Conn, chain *nftables.Chain, rules ...[]expr.Any) {
	for _, rule := range rules {
		conn.AddRule(&nftables.Rule{Table: chain.Table, Chain: chain, Exprs: rule})
	}
}

// withConn calls a function with a connection to nftables. The argument wanted is the number of addresses that need
// rules. If it is zero and the kernel has not loaded nftables, withConn does nothing, because any request would load
// the module.
func withConn(wanted int, do func(*nftables.Conn) (bool, error)) (changed bool, err error) {
	if wanted == 0 {
		state, err := netif.Module("nf_tables")
		notLoaded := state == netif.ModuleAvailable || state == netif.ModuleAbsent
		if err == nil && notLoaded {
			return false, nil
		}
	}
	conn, err := nft.New(nftables.AsLasting())
	if wanted == 0 && nft.Unsupported(err) {
		return false, nil
	}
	if err != nil {
		return false, explain(err)
	}
	changed, err = do(conn)
	// The kernel closes the socket only when it has freed all rules that any program has removed. A takeover cannot wait.
	go func() { _ = conn.CloseLasting() }()
	return changed, explain(err)
}

// Try returns an error if this kernel lacks something that a linger needs. It changes nothing.
func Try() error {
	if _, err := tcpconn.List(nil); err != nil {
		return err
	}
	const addresses = 1
	_, err := withConn(addresses, func(conn *nftables.Conn) (bool, error) {
		return false, tryRules(conn)
	})
	return err
}

// tryRules adds and removes all rules for an example address, in one transaction.
func tryRules(conn *nftables.Conn) error {
	const suffix = "-trial"
	example := netip.AddrFrom4([4]byte{192, 0, 2, 1})
	services := Ports{{Protocol: tcp, From: 1, To: 2}}
	relays := relayTable()
	relays.Name += suffix
	r, err := newRelayChain(relays, Relay{Address: example, In: "lo", Out: "lo", Services: services})
	if err != nil {
		return err
	}
	if err := r.record(conn); err != nil {
		return err
	}
	r.forward(conn)
	conn.DelTable(relays)

	hidden := Hidden{Address: example, Services: services, In: "lo"}
	for table, chains := range hiddenChains([]Hidden{hidden}) {
		table.Name += suffix
		for _, chain := range chains {
			if err := chain.add(conn, table); err != nil {
				return err
			}
		}
		conn.DelTable(table)
	}
	return conn.Flush()
}

// explain adds the cause if the kernel lacks a feature. The kernel reports a missing expression as ENOENT.
func explain(err error) error {
	number, ok := errors.AsType[unix.Errno](err)
	if !ok {
		return err
	}
	if nft.Unsupported(err) || number == unix.ENOENT {
		return fmt.Errorf("this kernel lacks nftables, its families netdev and arp, the expression dup, "+
			"or the lookup in dynamic sets of Linux 5.4 (remedy: modprobe nft_dup_netdev, "+
			"for a container on its host; on an older kernel, remove linger): %w", number)
	}
	return err
}
