package nft

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// DropRefusals makes the kernel drop the packets with which it refuses TCP connections to these addresses, and to no
// others. A client that gets no answer tries again after a second, so it does not fail while its server moves to
// another node.
func DropRefusals(addresses []netip.Addr) error {
	conn, err := New()
	if err == nil {
		err = replaceRefusals(conn, addresses)
	}
	if err == nil || len(addresses) == 0 && Unsupported(err) {
		return nil
	}
	return fmt.Errorf("changing the nftables table haldir-units: %w", err)
}

func replaceRefusals(conn *nftables.Conn, addresses []netip.Addr) error {
	table := &nftables.Table{Family: nftables.TableFamilyINet, Name: "haldir-units"}
	chain := &nftables.Chain{Table: table, Name: "refusals", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityFilter}
	fill := func(*nftables.Table) error {
		conn.AddChain(chain)
		for _, a := range addresses {
			conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: dropRefusal(a)})
		}
		return nil
	}
	same := func(a netip.Addr, r *nftables.Rule) bool { return Same(dropRefusal(a), r.Exprs) }
	if len(addresses) == 0 {
		fill = nil
	} else if rules, err := conn.GetRules(table, chain); err == nil && slices.EqualFunc(addresses, rules, same) {
		return nil
	}
	if err := Replace(conn, table, fill); err != nil {
		return err
	}
	return conn.Flush()
}

// dropRefusal returns the rule: saddr A, tcp flags == rst|ack, tcp sequence 0, drop. Only the answer to a SYN for a
// closed port looks like that.
func dropRefusal(a netip.Addr) []expr.Any {
	const rstAck = 0x14
	family, source := byte(unix.NFPROTO_IPV4), uint32(12)
	if a.Is6() {
		family, source = unix.NFPROTO_IPV6, 8
	}
	is := func(data ...byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: data} }
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, is(family),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: source, Len: uint32(a.BitLen() / 8)}, is(a.AsSlice()...),
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, is(unix.IPPROTO_TCP),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 13, Len: 1}, is(rstAck),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 4, Len: 4}, is(0, 0, 0, 0),
		&expr.Verdict{Kind: expr.VerdictDrop},
	}
}
