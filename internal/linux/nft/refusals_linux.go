package nft

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// DropRefusals makes the kernel drop its own resets that refuse TCP connections to the given addresses. The list
// replaces the one from the previous call. A client that gets no answer tries again after a second, so it does not fail
// while its server moves to another node.
func DropRefusals(addresses []netip.Addr) error {
	conn, err := New()
	if err == nil {
		err = replaceRefusals(conn, addresses)
	}
	nothingToRemove := len(addresses) == 0 && Unsupported(err)
	if err == nil || nothingToRemove {
		return nil
	}
	return fmt.Errorf("changing the nftables table haldir-units: %w", err)
}

func replaceRefusals(conn *nftables.Conn, addresses []netip.Addr) error {
	table := &nftables.Table{Family: nftables.TableFamilyINet, Name: "haldir-units"}
	chain := &nftables.Chain{
		Table:    table,
		Name:     "refusals",
		Type:     nftables.ChainTypeFilter,
		Hooknum:  nftables.ChainHookOutput,
		Priority: nftables.ChainPriorityFilter,
	}
	same := func(a netip.Addr, r *nftables.Rule) bool { return Same(dropRefusal(a), r.Exprs) }
	rules, readErr := conn.GetRules(table, chain)
	unchanged := readErr == nil && slices.EqualFunc(addresses, rules, same)
	if unchanged && len(addresses) > 0 {
		return nil
	}
	Remove(conn, table)
	if len(addresses) > 0 {
		conn.AddTable(table)
		conn.AddChain(chain)
		for _, a := range addresses {
			conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: dropRefusal(a)})
		}
	}
	return conn.Flush()
}

// dropRefusal returns the rule: saddr A, tcp flags == rst|ack, tcp sequence 0, drop. Only the answer to a SYN for a
// closed port looks like that.
func dropRefusal(a netip.Addr) []expr.Any {
	const (
		source4At  = 12 // in the header of IPv4
		source6At  = 8  // in the header of IPv6
		sequenceAt = 4  // in the header of TCP
		flagsAt    = 13
		rstAck     = 0x14
	)
	return slices.Concat(
		MatchIP(a, source4At, source6At, unix.IPPROTO_TCP),
		MatchBytes(expr.PayloadBaseTransportHeader, flagsAt, []byte{rstAck}),
		MatchBytes(expr.PayloadBaseTransportHeader, sequenceAt, []byte{0, 0, 0, 0}),
		[]expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}})
}
