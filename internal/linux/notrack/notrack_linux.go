// Package notrack keeps a firewall from dropping the packets of balanced connections as invalid. Connection tracking
// does not see both directions of these connections, so it rejects their ends, or all packets after the first. It
// also rejects the ICMP errors about their replies.
//
// The rules follow connection tracking, and turn only the packets that it has found invalid into untracked ones. So the
// firewall still sees each first packet as new, and its limits and its NAT work as before.
package notrack

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"

	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

// TableName is the name of our table in the family inet.
const TableName = "haldir-notrack"

// TestPriority marks a test packet that our rules leave alone, so that it shows what the firewall does without them.
const TestPriority uint32 = 0x68616c64

// Rule exempts the invalid TCP packets to an inclusive range of addresses of one family, and of ports.
type Rule struct {
	From, To         netip.Addr
	FromPort, ToPort uint16
	// TooBig selects the ICMP error "packet too big" in place of TCP. Such a rule has no ports.
	TooBig bool
}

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
	table := nft.Table{Family: nftables.TableFamilyINet, Name: TableName}
	if len(rules) > 0 {
		afterConntrack := *nftables.ChainPriorityConntrack + 1
		table.Chains = []nft.Chain{{
			Name:     chainName,
			Type:     nftables.ChainTypeFilter,
			Hook:     *nftables.ChainHookPrerouting,
			Priority: afterConntrack,
			Rules:    chainRules(rules),
		}}
	}
	changed, err = nft.Sync(ctx, table)
	if err != nil {
		return false, fmt.Errorf("setting the table %s: %w", TableName, err)
	}
	return changed, nil
}

// chainRules returns the rules of our chain. The first rule accepts all packets that are not invalid, and the second
// one accepts test packets.
func chainRules(rules []Rule) []nft.Rule {
	native := binaryutil.NativeEndian.PutUint32
	accept := &expr.Verdict{Kind: expr.VerdictAccept}
	loadState := &expr.Ct{Key: expr.CtKeySTATE, Register: 1}
	isValid := &expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: native(expr.CtStateBitINVALID)}
	loadPriority := &expr.Meta{Key: expr.MetaKeyPRIORITY, Register: 1}
	isTestPacket := nft.Equals(native(TestPriority))
	all := []nft.Rule{
		{loadState, isValid, accept},
		{loadPriority, isTestPacket, accept},
	}
	for _, r := range rules {
		all = append(all, r.expressions())
	}
	return all
}

// expressions returns the rule: daddr FROM-TO, tcp dport FROM-TO or the ICMP error, counter, notrack.
func (r Rule) expressions() []expr.Any {
	untrack := []expr.Any{&expr.Counter{}, &expr.Notrack{}}
	return slices.Concat(r.matchAddresses(), r.matchTransport(), untrack)
}

func (r Rule) matchAddresses() []expr.Any {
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
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1},
		nft.Equals([]byte{byte(family)}),

		destination,
		nft.CompareRange(expr.CmpOpEq, r.From.AsSlice(), r.To.AsSlice()),
	}
}

func (r Rule) matchTransport() []expr.Any {
	loadProtocol := &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}
	if r.TooBig {
		protocol, typeAndCode := rawip.TooBig(r.From)
		isICMP := []expr.Any{loadProtocol, nft.Equals([]byte{protocol})}
		return slices.Concat(isICMP, nft.MatchBytes(expr.PayloadBaseTransportHeader, 0, typeAndCode))
	}
	fromPort := binaryutil.BigEndian.PutUint16(r.FromPort)
	toPort := binaryutil.BigEndian.PutUint16(r.ToPort)
	return []expr.Any{
		loadProtocol,
		nft.Equals([]byte{rawip.TCP}),

		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: destinationPortAt, Len: 2},
		nft.CompareRange(expr.CmpOpEq, fromPort, toPort),
	}
}
