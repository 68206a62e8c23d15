package relay

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nft"
)

// place is a position on the way of a packet through netfilter.
type place struct {
	hook     nftables.ChainHook
	priority nftables.ChainPriority
}

// The places at which the old master counts the segments for a hidden address.
var (
	beforeDNAT = place{unix.NF_INET_PRE_ROUTING, *nftables.ChainPriorityNATDest - 1}
	afterDNAT  = place{unix.NF_INET_PRE_ROUTING, *nftables.ChainPriorityNATDest + 1}
	// atInput is after the test of rp_filter, and before the firewall.
	atInput = place{unix.NF_INET_LOCAL_IN, *nftables.ChainPriorityRaw}
)

// counterChain counts the segments for a hidden address at one place:
//
//	iifname IN ip daddr ADDRESS meta l4proto tcp counter
type counterChain struct {
	// The fields are exported, so that chainName prints the text of the address.
	Address netip.Addr
	In      string
	At      place
}

func (h Hidden) counterAt(at place) counterChain {
	return counterChain{Address: h.Address, In: h.In, At: at}
}

func (c counterChain) chain() nft.Chain {
	onInterface := meta(expr.MetaKeyIIFNAME, expr.CmpOpEq, interfaceName(c.In)...)
	toAddress := nft.MatchIP(c.Address, ipv4.destinationAt, ipv6.destinationAt, tcp)
	return nft.Chain{
		Name:     chainName(c),
		Type:     nftables.ChainTypeFilter,
		Hook:     c.At.hook,
		Priority: c.At.priority,
		Rules:    []nft.Rule{slices.Concat(onInterface, toAddress, counter())},
	}
}

func (c counterChain) read() (uint64, error) {
	return readCounter(nft.ChainID{Family: nftables.TableFamilyINet, Table: HiddenTable, Name: chainName(c)})
}

// Received returns how many segments for a hidden address this host has accepted on the interface Hidden.In: for
// itself, or for destination NAT. Segments that arrive during the call can make the number too low.
func Received(h Hidden) (uint64, error) {
	// Read in the order of the hooks. Otherwise a segment that arrives in between would count as translated.
	all, errAll := h.counterAt(beforeDNAT).read()
	untranslated, errUntranslated := h.counterAt(afterDNAT).read()
	local, errLocal := h.counterAt(atInput).read()
	if err := errors.Join(errAll, errUntranslated, errLocal); err != nil {
		return 0, err
	}
	translated := all - min(all, untranslated)
	return local + translated, nil
}

// Relayed returns how many segments for its address a relay has passed on.
func Relayed(r Relay) (uint64, error) {
	ingress := nft.ChainID{Family: nftables.TableFamilyNetdev, Table: RelayTable, Name: ingressChainName(r)}
	unrecorded, err := readCounter(ingress)
	if err != nil || len(r.IPVS.Ports) == 0 {
		return unrecorded, err
	}
	clients := nft.ChainID{Family: familyOf(r.Address).table, Table: RelayTable, Name: clientsChainName(r.Address)}
	unknown, err := readCounter(clients)
	return unrecorded + unknown, err
}

// readCounter returns the sum of the packets of all counters in a chain.
func readCounter(chain nft.ChainID) (packets uint64, err error) {
	rules, err := nft.Rules(chain)
	if err != nil {
		return 0, fmt.Errorf("reading the nftables table %s: %w", chain.Table, err)
	}
	err = ErrNoCounter
	for _, e := range slices.Concat(rules...) {
		if c, ok := e.(*expr.Counter); ok {
			packets += c.Packets
			err = nil
		}
	}
	return packets, err
}
