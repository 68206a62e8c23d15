package notrack

import (
	"context"
	"fmt"
	"slices"
	"syscall"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"

	"github.com/haldir-lb/haldir/internal/linux/nft"
)

const chainName = "invalid"

// Offsets in the headers of IPv4, IPv6 and TCP.
const (
	destination4At    = 16
	destination6At    = 24
	destinationPortAt = 2
)

// Set replaces all our rules in one transaction, or removes the table if there are no rules. It reports whether it
// changed anything.
func Set(ctx context.Context, rules []Rule) (changed bool, err error) {
	want := chainRules(rules)
	same, err := nft.Read(ctx, func(conn *nftables.Conn) (bool, error) { return has(conn, want) })
	switch {
	case err == nil && same:
		return false, nil
	case nft.Unsupported(err) && len(rules) == 0: // nothing to remove
		return false, nil
	case err != nil:
		return false, fmt.Errorf("reading the table %s: %w", TableName, err)
	}
	if err := replace(want); err != nil {
		return false, fmt.Errorf("setting the table %s: %w", TableName, err)
	}
	return true, nil
}

// has reports whether our table contains exactly these rules. Without rules, the table must not exist.
func has(conn *nftables.Conn, want [][]expr.Any) (bool, error) {
	if len(want) == 0 {
		tables, err := conn.ListTablesOfFamily(nftables.TableFamilyINet)
		if err != nil {
			return false, err
		}
		exists := slices.ContainsFunc(tables, func(t *nftables.Table) bool {
			return t.Name == TableName
		})
		return !exists, nil
	}
	live, err := nft.Rules(nft.Chain{Family: nftables.TableFamilyINet, Table: TableName, Name: chainName})
	if err != nil {
		return false, err
	}
	return slices.EqualFunc(want, live, nft.Same), nil
}

// replace replaces our table with one that has the rules, in one transaction. Without rules it only removes the table.
func replace(rules [][]expr.Any) error {
	conn, err := nft.New()
	if err != nil {
		return err
	}
	table := &nftables.Table{Family: nftables.TableFamilyINet, Name: TableName}
	nft.Remove(conn, table)
	if len(rules) > 0 {
		conn.AddTable(table)
		afterConntrack := *nftables.ChainPriorityConntrack + 1
		chain := conn.AddChain(&nftables.Chain{
			Name:     chainName,
			Table:    table,
			Type:     nftables.ChainTypeFilter,
			Hooknum:  nftables.ChainHookPrerouting,
			Priority: nftables.ChainPriorityRef(afterConntrack),
		})
		for _, rule := range rules {
			conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: rule})
		}
	}
	return conn.Flush()
}

// chainRules returns the rules of our chain, or nil if it is not needed. The first rule accepts all packets that are
// not invalid, and the second one accepts test packets.
func chainRules(rules []Rule) [][]expr.Any {
	if len(rules) == 0 {
		return nil
	}
	native := binaryutil.NativeEndian.PutUint32
	accept := &expr.Verdict{Kind: expr.VerdictAccept}
	loadState := &expr.Ct{Key: expr.CtKeySTATE, Register: 1}
	isValid := &expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: native(expr.CtStateBitINVALID)}
	loadPriority := &expr.Meta{Key: expr.MetaKeyPRIORITY, Register: 1}
	isTestPacket := nft.Equals(native(TestPriority))
	all := [][]expr.Any{
		{loadState, isValid, accept},
		{loadPriority, isTestPacket, accept},
	}
	for _, r := range rules {
		all = append(all, r.expressions())
	}
	return all
}

// expressions returns the rule: daddr FROM-TO, tcp dport FROM-TO, counter, notrack.
func (r Rule) expressions() []expr.Any {
	family := nftables.TableFamilyIPv4
	destination := &expr.Payload{
		DestRegister: 1,
		Base:         expr.PayloadBaseNetworkHeader,
		Offset:       destination4At,
		Len:          4,
	}
	if r.From.Is6() {
		family = nftables.TableFamilyIPv6
		destination.Offset = destination6At
		destination.Len = 16
	}
	fromPort := binaryutil.BigEndian.PutUint16(r.FromPort)
	toPort := binaryutil.BigEndian.PutUint16(r.ToPort)
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1},
		nft.Equals([]byte{byte(family)}),

		destination,
		nft.CompareRange(expr.CmpOpEq, r.From.AsSlice(), r.To.AsSlice()),

		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		nft.Equals([]byte{syscall.IPPROTO_TCP}),

		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: destinationPortAt, Len: 2},
		nft.CompareRange(expr.CmpOpEq, fromPort, toPort),

		&expr.Counter{},
		&expr.Notrack{},
	}
}
