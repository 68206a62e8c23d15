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

// place is a point on a packet's path through netfilter at which a chain can be attached.
type place struct {
	hook     nftables.ChainHook
	priority nftables.ChainPriority
}

// The places at which the old master counts the segments for a hidden VIP.
var (
	beforeDNAT = place{unix.NF_INET_PRE_ROUTING, *nftables.ChainPriorityNATDest - 1}
	afterDNAT  = place{unix.NF_INET_PRE_ROUTING, *nftables.ChainPriorityNATDest + 1}
	// atInput comes after the rp_filter check and before the firewall's input chain.
	atInput = place{unix.NF_INET_LOCAL_IN, *nftables.ChainPriorityRaw}
	// afterFirewall comes after that chain and just before IPVS.
	afterFirewall = place{unix.NF_INET_LOCAL_IN, *nftables.ChainPriorityNATSource - 3}
)

// delivery returns the place at which a segment counts as delivered to this host.
func (h Hidden) delivery() place {
	if h.Firewalled {
		return afterFirewall
	}
	return atInput
}

// counterChain is an nftables chain that counts the TCP segments for a hidden VIP at one place in netfilter:
//
//	iifname IN ip daddr ADDRESS meta l4proto tcp counter
type counterChain struct {
	// The fields are exported because chainName hashes what fmt prints, and fmt only calls String on exported fields.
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
	chain := nft.ChainID{Family: nftables.TableFamilyINet, Table: HiddenTable, Name: chainName(c)}
	packets, err := readCounters(chain, 1)
	return packets[0], err
}

// Received returns how many TCP segments for a hidden VIP this host has accepted on the interface h.In, either for
// local delivery or for destination NAT. Segments that arrive during the call can make the result too low.
func Received(h Hidden) (uint64, error) {
	// Read in the order of the hooks. Otherwise a segment that arrives in between would count as translated.
	all, errAll := h.counterAt(beforeDNAT).read()
	untranslated, errUntranslated := h.counterAt(afterDNAT).read()
	local, errLocal := h.counterAt(h.delivery()).read()
	if err := errors.Join(errAll, errUntranslated, errLocal); err != nil {
		return 0, err
	}
	// Destination NAT replaces the VIP, so the second counter doesn't see the translated segments.
	translated := all - min(all, untranslated)
	return local + translated, nil
}

// Tally is what a relay has done so far.
type Tally struct {
	Segments uint64 // the relayed TCP segments that were addressed to the VIP, unlike the replies of NAT real servers
	Stalled  uint64 // the connections that are no longer relayed; see Relay.Watch
}

// Relayed reads a relay's counters.
func Relayed(r Relay) (Tally, error) {
	direct, err := readPassage(nftables.TableFamilyNetdev, ingressChainName(r))
	var clients, replies Tally
	if err == nil && len(r.IPVS.Ports) > 0 {
		clients, err = readPassage(familyOf(r.Address).table, clientsChainName(r.Address))
	}
	if err == nil && len(r.IPVS.Servers) > 0 {
		replies, err = readPassage(familyOf(r.Address).table, repliesChainName(r.Address))
	}
	return Tally{
		Segments: direct.Segments + clients.Segments,
		Stalled:  direct.Stalled + clients.Stalled + replies.Stalled,
	}, err
}

// readPassage reads the counters of a base chain's passage; see passage.passRules.
func readPassage(family nftables.TableFamily, base string) (Tally, error) {
	packets, err := readCounters(nft.ChainID{Family: family, Table: RelayTable, Name: passChainName(base)}, 2)
	return Tally{Stalled: packets[0], Segments: packets[1]}, err
}

// readCounters returns the packet counts of a chain that should have n counters. If it doesn't, the counts are zero and
// the error is ErrNoCounter.
func readCounters(chain nft.ChainID, n int) (packets []uint64, err error) {
	rules, _, err := nft.Rules(chain)
	if err != nil {
		return make([]uint64, n), fmt.Errorf("reading the nftables table %s: %w", chain.Table, err)
	}
	for _, e := range slices.Concat(rules...) {
		if c, ok := e.(*expr.Counter); ok {
			packets = append(packets, c.Packets)
		}
	}
	if len(packets) != n {
		return make([]uint64, n), ErrNoCounter
	}
	return packets, nil
}
