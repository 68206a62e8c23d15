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

func (c counterChain) add(conn *nftables.Conn, table *nftables.Table) error {
	chain := conn.AddChain(&nftables.Chain{
		Table:    conn.AddTable(table),
		Name:     chainName(c),
		Type:     nftables.ChainTypeFilter,
		Hooknum:  &c.At.hook,
		Priority: &c.At.priority,
	})
	name := make([]byte, unix.IFNAMSIZ)
	copy(name, c.In)
	onInterface := meta(expr.MetaKeyIIFNAME, expr.CmpOpEq, name...)
	toAddress := nft.MatchIP(c.Address, ipv4.destinationAt, ipv6.destinationAt, tcp)
	addRules(conn, chain, slices.Concat(onInterface, toAddress, counter()))
	return nil
}

// Received returns how many segments for a hidden address this host has accepted on the interface Hidden.In: for
// itself, or for destination NAT. Segments that arrive during the call can make the number too low.
func Received(h Hidden) (uint64, error) {
	read := func(at place) (uint64, error) {
		return readCounter(inetTable(), chainName(h.counterAt(at)))
	}
	// Read in the order of the hooks. Otherwise a segment that arrives in between would count as translated.
	all, errAll := read(beforeDNAT)
	untranslated, errUntranslated := read(afterDNAT)
	local, errLocal := read(atInput)
	if err := errors.Join(errAll, errUntranslated, errLocal); err != nil {
		return 0, err
	}
	translated := all - min(all, untranslated)
	return local + translated, nil
}

// Relayed returns how many segments a relay has passed on.
func Relayed(r Relay) (uint64, error) { return readCounter(relayTable(), chainName(r)) }

// readCounter returns the packets of the only counter in a chain.
func readCounter(table *nftables.Table, chain string) (uint64, error) {
	rules, err := nft.Rules(nft.Chain{Family: table.Family, Table: table.Name, Name: chain})
	if err != nil {
		return 0, fmt.Errorf("reading the nftables table %s: %w", table.Name, err)
	}
	for _, e := range slices.Concat(rules...) {
		if c, ok := e.(*expr.Counter); ok {
			return c.Packets, nil
		}
	}
	return 0, ErrNoCounter
}
