package relay

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/haldir-lb/haldir/internal/linux/nft"
)

// refusedSet returns the nftables set of the hidden VIPs and ports on which this host has recently refused a connection
// from one of its own programs.
func (f family) refusedSet() nft.Set {
	return nft.Set{Name: "refused" + f.version, Key: f.endpointType(), Capacity: 1 << 16, Timeout: 5 * time.Second}
}

// resetsChain returns the chain that looks at the resets which the kernel sends from a hidden VIP:
//
//	oifname lo ip saddr ADDRESS tcp flags == rst|ack tcp sequence 0 add @refused { ip saddr . tcp sport }
//	ip saddr ADDRESS tcp flags == rst ct state invalid drop
//
// The second rule is for a NAT gateway. It sees only one direction of a relayed connection, so conntrack stops
// translating the segments, and the kernel would reset a connection that the new master is about to forward. The rule is
// left out unless tracks is true, because it would turn conntrack on.
func (h Hidden) resetsChain(tracks bool) nft.Chain {
	f := familyOf(h.Address)
	onLoopback := meta(expr.MetaKeyOIFNAME, expr.CmpOpEq, interfaceName("lo")...)
	endpoint := f.loadEndpoint(0, f.sourceAt, sourcePortAt)
	rules := []nft.Rule{slices.Concat(onLoopback, nft.MatchRefusal(h.Address), endpoint, addTo(f.refusedSet().Name))}
	if tracks {
		const rst = 0x04
		invalid := binary.NativeEndian.AppendUint32(nil, expr.CtStateBitINVALID)
		rules = append(rules, slices.Concat(
			nft.MatchIP(h.Address, ipv4.sourceAt, ipv6.sourceAt, tcp),
			nft.MatchBytes(expr.PayloadBaseTransportHeader, flagsAt, []byte{rst}),
			nft.HasAnyBit(&expr.Ct{Key: expr.CtKeySTATE, Register: 1}, invalid),
			verdict(expr.VerdictDrop)))
	}
	return nft.Chain{
		Name:     "resets-" + chainName(h.Address),
		Type:     nftables.ChainTypeFilter,
		Hook:     *nftables.ChainHookOutput,
		Priority: *nftables.ChainPriorityFilter,
		Rules:    rules,
	}
}

// Refused returns the hidden VIPs and ports on which this host has refused a connection from one of its own programs in
// the last few seconds.
func Refused() (refused []netip.AddrPort, err error) {
	for _, f := range []family{ipv4, ipv6} {
		keys, err := nft.Elements(nft.Table{Family: nftables.TableFamilyINet, Name: HiddenTable}, f.refusedSet().Name)
		if err != nil {
			return nil, fmt.Errorf("reading the nftables table %s: %w", HiddenTable, err)
		}
		for _, key := range keys {
			if len(key) == int(f.endpointType().Bytes) {
				address, _ := netip.AddrFromSlice(key[:f.address.Bytes])
				refused = append(refused, netip.AddrPortFrom(address, binary.BigEndian.Uint16(key[f.address.Bytes:])))
			}
		}
	}
	return refused, nil
}
