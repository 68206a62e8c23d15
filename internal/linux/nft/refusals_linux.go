package nft

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// DropRefusals makes the kernel drop its own resets that refuse TCP connections to the given addresses. The list
// replaces the one from the previous call. A client that gets no answer tries again after a second, so it does not fail
// while its server moves to another node.
func DropRefusals(addresses []netip.Addr) error {
	table := Table{Family: nftables.TableFamilyINet, Name: "haldir-units"}
	if len(addresses) > 0 {
		table.Chains = []Chain{{
			Name:     "refusals",
			Type:     nftables.ChainTypeFilter,
			Hook:     unix.NF_INET_LOCAL_OUT,
			Priority: *nftables.ChainPriorityFilter,
			Rules:    slicesx.Map(addresses, dropRefusal),
		}}
	}
	if _, err := Sync(context.Background(), table); err != nil {
		return fmt.Errorf("changing the nftables table %s: %w", table.Name, err)
	}
	return nil
}

func dropRefusal(a netip.Addr) []expr.Any {
	return append(MatchRefusal(a), &expr.Verdict{Kind: expr.VerdictDrop})
}

// MatchRefusal matches: saddr A, tcp flags == rst|ack, tcp sequence 0. Only the answer to a SYN for a closed port looks
// like that.
func MatchRefusal(a netip.Addr) []expr.Any {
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
		MatchBytes(expr.PayloadBaseTransportHeader, sequenceAt, []byte{0, 0, 0, 0}))
}
