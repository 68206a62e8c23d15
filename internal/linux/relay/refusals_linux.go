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

// refusedSet returns the nftables set of the connections to hidden VIPs that this host has recently refused its own
// programs. Each key starts with the VIP and its port.
func (f family) refusedSet() nft.Set {
	return nft.Set{Name: "refusals" + f.version, Key: f.connectionType(), Capacity: 1 << 16, Timeout: 30 * time.Second}
}

// refusalsChain returns the chain that notes when this host refuses a connection from one of its own programs:
//
//	oifname lo ip saddr ADDRESS tcp flags == rst|ack tcp sequence 0 add @refusals { CONNECTION }
func (h Hidden) refusalsChain() nft.Chain {
	f := familyOf(h.Address)
	onLoopback := meta(expr.MetaKeyOIFNAME, expr.CmpOpEq, interfaceName("lo")...)
	rule := slices.Concat(onLoopback, nft.MatchRefusal(h.Address), f.loadConnection(), addTo(f.refusedSet().Name))
	return outputChain("refusals-"+chainName(h.Address), rule)
}

// keepForwarded returns the chain that keeps a NAT gateway from resetting a connection that the new master is about to
// forward. The gateway sees only one direction of a relayed connection, so conntrack stops translating the segments,
// and they reach its own TCP stack. The chain turns conntrack on, so it's only for a host that uses it already.
//
//	ip saddr ADDRESS tcp flags == rst ct state invalid drop
func (h Hidden) keepForwarded() nft.Chain {
	const rst = 0x04
	invalid := binary.NativeEndian.AppendUint32(nil, expr.CtStateBitINVALID)
	return outputChain("resets-"+chainName(h.Address), slices.Concat(
		nft.MatchIP(h.Address, ipv4.sourceAt, ipv6.sourceAt, tcp),
		nft.MatchBytes(expr.PayloadBaseTransportHeader, flagsAt, []byte{rst}),
		nft.HasAnyBit(&expr.Ct{Key: expr.CtKeySTATE, Register: 1}, invalid),
		verdict(expr.VerdictDrop)))
}

func outputChain(name string, rule nft.Rule) nft.Chain {
	return nft.Chain{
		Name:     name,
		Type:     nftables.ChainTypeFilter,
		Hook:     *nftables.ChainHookOutput,
		Priority: *nftables.ChainPriorityFilter,
		Rules:    []nft.Rule{rule},
	}
}

// Refused returns the hidden VIP and port of each connection that this host has refused one of its own programs in the
// last half minute.
func Refused() (refused []netip.AddrPort, err error) {
	for _, f := range []family{ipv4, ipv6} {
		keys, err := nft.Elements(nft.Table{Family: nftables.TableFamilyINet, Name: HiddenTable}, f.refusedSet().Name)
		if err != nil {
			return nil, fmt.Errorf("reading the nftables table %s: %w", HiddenTable, err)
		}
		for _, key := range keys {
			if len(key) == int(f.connectionType().Bytes) {
				address, _ := netip.AddrFromSlice(key[:f.address.Bytes])
				refused = append(refused, netip.AddrPortFrom(address, binary.BigEndian.Uint16(key[f.address.Bytes:])))
			}
		}
	}
	return refused, nil
}
