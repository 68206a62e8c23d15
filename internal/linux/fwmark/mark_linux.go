package fwmark

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nft"
)

// TableName is the name of our tables in the families ip and ip6.
const TableName = "haldir"

const chainName = "mark"

// Offsets in the headers of IPv4, IPv6 and the transport protocol.
const (
	protocol4At       = 9
	destination4At    = 16
	destination6At    = 24
	destinationPortAt = 2
)

// family holds the parts of rules that depend on the address family.
type family struct {
	ipv6     bool
	table    nftables.TableFamily
	key      nftables.SetDatatype
	protocol expr.Any // loads the number of the transport protocol into register 1
	address  expr.Any // loads the destination into register 1
}

var families = []family{
	{
		table:    nftables.TableFamilyIPv4,
		key:      nftables.TypeIPAddr,
		protocol: &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: protocol4At, Len: 1},
		address:  &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: destination4At, Len: 4},
	},
	{
		ipv6:  true,
		table: nftables.TableFamilyIPv6,
		key:   nftables.TypeIP6Addr,
		// IPv6 extension headers can precede the transport header.
		protocol: &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		address:  &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: destination6At, Len: 16},
	},
}

func (f family) ourTable() *nftables.Table { return &nftables.Table{Family: f.table, Name: TableName} }

// Set replaces all our rules in one transaction, or removes the tables if there are no rules. It
// reports whether it changed anything. It does not replace identical rules, so that they keep
// their counters.
func Set(ctx context.Context, rules []Rule) (changed bool, err error) {
	conn, err := nft.New()
	if err != nil {
		return false, fmt.Errorf("marking packets: %w", explain(err))
	}
	for _, f := range families {
		familyRules := canonical(ofFamily(rules, f.ipv6))
		familyChanged, err := f.set(ctx, conn, familyRules)
		if err != nil {
			return false, err
		}
		changed = changed || familyChanged
	}
	if !changed {
		return false, nil
	}
	if err := conn.Flush(); err != nil {
		return false, fmt.Errorf("setting the rules that mark packets: %w", explain(err))
	}
	return true, nil
}

// set adds the changes for one family to the transaction of conn, and reports whether there are
// any.
func (f family) set(ctx context.Context, conn *nftables.Conn, rules []Rule) (changed bool, err error) {
	same, err := nft.Read(ctx, func(conn *nftables.Conn) (bool, error) {
		return f.has(conn, rules)
	})
	switch {
	case err == nil && same:
		return false, nil
	case absent(err) && len(rules) == 0: // nothing to remove
		return false, nil
	case err != nil && !errors.Is(err, unix.ENOENT):
		return false, fmt.Errorf("reading the rules that mark packets: %w", explain(err))
	}
	nft.Remove(conn, f.ourTable())
	if len(rules) == 0 {
		return true, nil
	}
	table := conn.AddTable(f.ourTable())
	if err := f.add(conn, table, rules); err != nil {
		return false, fmt.Errorf("marking packets: %w", err)
	}
	return true, nil
}

// absent reports whether our table does not exist, or the kernel lacks its family.
func absent(err error) bool { return errors.Is(err, unix.ENOENT) || nft.Unsupported(err) }

// explain adds the remedy if the kernel lacks nftables.
func explain(err error) error {
	if nft.Unsupported(err) {
		return fmt.Errorf("this kernel has no nftables (remedy: modprobe nf_tables; for a container, on its host): %w",
			err)
	}
	return err
}

// add adds our chain, and a set of addresses and a rule for each Rule, to the transaction of conn.
func (f family) add(conn *nftables.Conn, table *nftables.Table, rules []Rule) error {
	accept := nftables.ChainPolicyAccept
	chain := conn.AddChain(&nftables.Chain{
		Name:     chainName,
		Table:    table,
		Type:     nftables.ChainTypeFilter,
		Hooknum:  nftables.ChainHookPrerouting,
		Priority: nftables.ChainPriorityMangle,
		Policy:   &accept,
	})
	for i, r := range rules {
		// Without an ID, the library takes one from a counter that all connections share, which is a data race.
		set := &nftables.Set{
			ID:       uint32(i + 1),
			Table:    table,
			Name:     r.setName(),
			KeyType:  f.key,
			Interval: true,
		}
		last := r.Addresses[len(r.Addresses)-1].To
		if !last.Next().IsValid() {
			return fmt.Errorf("nftables does not support a set with the last address, %s", last)
		}
		if err := conn.AddSet(set, r.elements()); err != nil {
			return fmt.Errorf("creating the set of addresses: %w", err)
		}
		exprs := f.expressions(r, set)
		conn.AddRule(&nftables.Rule{Table: table, Chain: chain, UserData: []byte(r.setName()), Exprs: exprs})
	}
	return nil
}

// expressions returns the rule: protocol P, daddr @set, th dport FROM-TO, counter, meta mark set N.
func (f family) expressions(r Rule, set *nftables.Set) []expr.Any {
	return []expr.Any{
		f.protocol,
		nft.Equals([]byte{r.Protocol}),
		f.address,
		&expr.Lookup{SourceRegister: 1, SetName: set.Name, SetID: set.ID},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: destinationPortAt, Len: 2},
		&expr.Cmp{Op: expr.CmpOpGte, Register: 1, Data: binaryutil.BigEndian.PutUint16(r.FromPort)},
		&expr.Cmp{Op: expr.CmpOpLte, Register: 1, Data: binaryutil.BigEndian.PutUint16(r.ToPort)},
		&expr.Counter{},
		&expr.Immediate{Register: 1, Data: binaryutil.NativeEndian.PutUint32(r.Mark)},
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: 1},
	}
}

// has reports whether our table contains exactly the given rules, which must be canonical. If there are no rules, the
// table must not exist. The error is ENOENT if the table, its chain or a set is missing.
func (f family) has(conn *nftables.Conn, rules []Rule) (bool, error) {
	table := f.ourTable()
	tables, err := conn.ListTablesOfFamily(f.table)
	if err != nil {
		return false, err
	}
	isOurs := func(t *nftables.Table) bool { return t.Name == TableName }
	if !slices.ContainsFunc(tables, isOurs) {
		return false, unix.ENOENT
	}
	if len(rules) == 0 {
		return false, nil
	}
	live, err := conn.GetRules(table, &nftables.Chain{Name: chainName, Table: table})
	if err != nil {
		return false, err
	}
	if len(live) != len(rules) {
		return false, nil
	}
	for i, r := range rules {
		set := &nftables.Set{Table: table, Name: r.setName()}
		sameName := string(live[i].UserData) == r.setName()
		if !sameName || !nft.Same(f.expressions(r, set), live[i].Exprs) {
			return false, nil
		}
		elements, err := conn.GetSetElements(set)
		if err != nil {
			return false, err
		}
		slices.SortFunc(elements, func(a, b nftables.SetElement) int {
			return bytes.Compare(a.Key, b.Key)
		})
		same := func(a, b nftables.SetElement) bool {
			return bytes.Equal(a.Key, b.Key) && a.IntervalEnd == b.IntervalEnd
		}
		if !slices.EqualFunc(elements, r.elements(), same) {
			return false, nil
		}
	}
	return true, nil
}

// elements returns the sorted elements of a canonical rule's address set.
func (r Rule) elements() (all []nftables.SetElement) {
	for _, span := range r.Addresses {
		start := nftables.SetElement{Key: span.From.AsSlice()}
		end := nftables.SetElement{Key: span.To.Next().AsSlice(), IntervalEnd: true}
		all = append(all, start, end)
	}
	return all
}
