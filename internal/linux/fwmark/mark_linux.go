package fwmark

import (
	"context"
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"

	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// TableName is the name of our tables in the families ip and ip6.
const TableName = "haldir"

const (
	chainName     = "arriving" // "mark" is a keyword of the nft command
	ownChainName  = "own"
	loopbackIndex = 1 // in every network namespace
)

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

// Set replaces all our rules in one transaction, or removes the tables if there are no rules. It
// reports whether it changed anything. It does not replace identical rules, so that they keep
// their counters.
func Set(ctx context.Context, rules []Rule) (changed bool, err error) {
	var tables []nft.Table
	for _, f := range families {
		table, err := f.tableOf(canonical(ofFamily(rules, f.ipv6)))
		if err != nil {
			return false, fmt.Errorf("marking packets: %w", err)
		}
		tables = append(tables, table)
	}
	changed, err = nft.Sync(ctx, tables...)
	if err != nil {
		return false, fmt.Errorf("setting the rules that mark packets: %w", explain(err))
	}
	return changed, nil
}

// explain adds the remedy if the kernel lacks nftables.
func explain(err error) error {
	if nft.Unsupported(err) {
		return fmt.Errorf("this kernel has no nftables%s: %w",
			phrase.Remedy("modprobe nf_tables, and list it in /etc/modules-load.d; for a container, on its host"), err)
	}
	return err
}

// tableOf returns our table, with a set of addresses and a rule for each canonical Rule.
func (f family) tableOf(rules []Rule) (nft.Table, error) {
	table := nft.Table{Family: f.table, Name: TableName}
	if len(rules) == 0 {
		return table, nil
	}
	chain := nft.Chain{
		Name:     chainName,
		Type:     nftables.ChainTypeFilter,
		Hook:     *nftables.ChainHookPrerouting,
		Priority: *nftables.ChainPriorityMangle,
	}
	own := chain
	own.Name = ownChainName
	own.Hook = *nftables.ChainHookOutput
	for _, r := range rules {
		last := r.Addresses[len(r.Addresses)-1].To
		if !last.Next().IsValid() {
			return table, fmt.Errorf("nftables does not support a set with the last address, %s", last)
		}
		table.Sets = append(table.Sets, nft.Set{Name: r.setName(), Key: f.key, Intervals: r.elements()})
		if r.Own {
			own.Rules = append(own.Rules, append(unmarkedToSelf(), f.expressions(r)...))
		} else {
			chain.Rules = append(chain.Rules, f.expressions(r))
		}
	}
	table.Chains = slicesx.Filter([]nft.Chain{chain, own}, func(c nft.Chain) bool { return len(c.Rules) > 0 })
	return table, nil
}

// unmarkedToSelf returns the conditions: oif lo, meta mark 0.
func unmarkedToSelf() nft.Rule {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyOIF, Register: 1},
		nft.Equals(binaryutil.NativeEndian.PutUint32(loopbackIndex)),
		&expr.Meta{Key: expr.MetaKeyMARK, Register: 1},
		nft.Equals(binaryutil.NativeEndian.PutUint32(0)),
	}
}

// expressions returns the rule: protocol P, daddr @set, th dport FROM-TO, counter, meta mark set N.
func (f family) expressions(r Rule) nft.Rule {
	port := binaryutil.BigEndian.PutUint16
	return []expr.Any{
		f.protocol,
		nft.Equals([]byte{r.Protocol}),
		f.address,
		&expr.Lookup{SourceRegister: 1, SetName: r.setName()},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: destinationPortAt, Len: 2},
		nft.CompareRange(expr.CmpOpEq, port(r.FromPort), port(r.ToPort)),
		&expr.Counter{},
		&expr.Immediate{Register: 1, Data: binaryutil.NativeEndian.PutUint32(r.Mark)},
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: 1},
	}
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
