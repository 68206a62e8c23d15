package relay

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// requestPolicy says what happens to an outgoing ARP request whose sender address is a hidden VIP.
type requestPolicy uint8

const (
	// probeRequests zeroes the sender address, which turns the ARP request into a probe (RFC 5227). Neighbors answer a
	// probe but don't learn anything from it.
	probeRequests requestPolicy = iota
	// dropRequests drops the ARP request, for kernels that don't let us modify packets; see ErrForbidden. The host can
	// then only reach neighbors that it already knows, which is enough to send resets but not to linger.
	dropRequests
)

// Hide replaces the rules for hidden VIPs with those for want, in one nftables transaction. It reports whether anything
// changed.
func Hide(ctx context.Context, want []Hidden) (changed bool, err error) {
	want, err = spareRealServer(want)
	if err != nil {
		return false, err
	}
	tracks := tcpconn.Tracked()
	arp, inet := hiddenTables(want, probeRequests, tracks)
	changed, err = syncTables(ctx, arp, inet)
	if tracks && nft.LacksFeature(err) { // only a gateway misses the rule that needs nft_ct
		arp, inet = hiddenTables(want, probeRequests, false /* tracks */)
		changed, err = syncTables(ctx, arp, inet)
	}
	// If no VIP expects relayed segments, the weaker rules that modify no packets are good enough; see dropRequests.
	receives := slices.ContainsFunc(want, func(h Hidden) bool { return h.In != "" })
	if !receives && isForbidden(err) {
		arp, inet = hiddenTables(want, dropRequests, false /* tracks */)
		changed, err = syncTables(ctx, arp, inet)
	}
	if err != nil {
		return false, fmt.Errorf("setting the nftables tables %s: %w", HiddenTable, explain(err))
	}
	return changed, nil
}

// spareRealServer returns all, but with Services cleared for each VIP that's also on an interface other than
// Hidden.Interface. This host is then a real server for that VIP as well, so packets for its services must not be
// dropped.
func spareRealServer(all []Hidden) ([]Hidden, error) {
	hasServices := func(h Hidden) bool { return len(h.Services) > 0 }
	if !slices.ContainsFunc(all, hasServices) {
		return all, nil
	}
	present, err := nldump.Addresses(nldump.AllInterfaces)
	if err != nil {
		return nil, fmt.Errorf("reading the addresses of the host: %w", err)
	}
	return slicesx.Map(all, func(h Hidden) Hidden {
		elsewhere := func(a nldump.Address) bool {
			if a.Prefix.Addr() != h.Address {
				return false
			}
			link, err := netlink.LinkByIndex(a.Index)
			return err == nil && link.Attrs().Name != h.Interface
		}
		if slices.ContainsFunc(present, elsewhere) {
			h.Services = nil
		}
		return h
	}), nil
}

// hiddenTables returns the nftables tables for the hidden VIPs. The arp table keeps them out of ARP, and the inet table
// drops and counts their packets. tracks is true if conntrack is in use.
func hiddenTables(all []Hidden, requests requestPolicy, tracks bool) (arp, inet nft.Table) {
	arp = nft.Table{Family: nftables.TableFamilyARP, Name: HiddenTable}
	inet = nft.Table{Family: nftables.TableFamilyINet, Name: HiddenTable}
	for _, h := range all {
		if tracks && (h.Leaving || h.In != "") {
			inet.Chains = append(inet.Chains, h.keepForwarded())
		}
		if h.Leaving {
			continue
		}
		if h.Address.Is4() {
			arp.Chains = append(arp.Chains, h.silenceChain(requests))
		}
		if h.Address.Is4() && h.In != "" {
			arp.Chains = append(arp.Chains, h.answerChain())
		}
		if len(h.Services) > 0 {
			inet.Chains = append(inet.Chains, h.dropChain())
		}
		if h.In != "" {
			for _, at := range []place{beforeDNAT, afterDNAT, h.delivery()} {
				inet.Chains = append(inet.Chains, h.counterAt(at).chain())
			}
			inet.Chains = append(inet.Chains, h.refusalsChain())
			includeSets(&inet, familyOf(h.Address).refusedSet())
		}
	}
	return arp, inet
}

// The offsets in an ARP packet for IPv4 over Ethernet.
const (
	arpOpcodeAt = 6
	arpSenderAt = 14
	arpTargetAt = 24
)

// arpFrom matches the ARP packets with a given sender address.
func arpFrom(sender netip.Addr) []expr.Any {
	ipv4OverEthernet := nft.MatchBytes(expr.PayloadBaseNetworkHeader, 0, []byte{
		0, 1, // hardware type: Ethernet
		8, 0, // protocol type: IPv4
		6, 4, // the lengths of their addresses
	})
	return slices.Concat(ipv4OverEthernet, nft.MatchBytes(expr.PayloadBaseNetworkHeader, arpSenderAt, sender.AsSlice()))
}

// makeProbe turns an ARP request into a probe by zeroing its sender address. It doesn't match replies.
func makeProbe() []expr.Any {
	const request = 1
	isRequest := nft.MatchBytes(expr.PayloadBaseNetworkHeader, arpOpcodeAt, be16(request))
	return slices.Concat(isRequest, store(expr.PayloadBaseNetworkHeader, arpSenderAt, make([]byte, 4)))
}

// answerChain returns the chain that lets this host answer ARP requests from the VIP. The new master sends those if
// its own address is a /32. The kernel ignores a request from a local address, but not a probe, so the chain turns one
// into the other. Announcements of the VIP are left alone.
func (h Hidden) answerChain() nft.Chain {
	const arpInput = 0 // NF_ARP_IN
	otherTarget := []expr.Any{
		load(1, expr.PayloadBaseNetworkHeader, arpTargetAt, 4),
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: h.Address.AsSlice()},
	}
	return nft.Chain{
		Name:     "answer-" + chainName(h.Address),
		Type:     nftables.ChainTypeFilter,
		Hook:     arpInput,
		Priority: *nftables.ChainPriorityFilter,
		Rules:    []nft.Rule{slices.Concat(arpFrom(h.Address), otherTarget, makeProbe())},
	}
}

// silenceChain returns the chain that drops the kernel's ARP replies for a hidden VIP. ARP requests sent from the VIP
// are rewritten or dropped, depending on requests.
func (h Hidden) silenceChain(requests requestPolicy) nft.Chain {
	const arpOutput = 1 // NF_ARP_OUT
	fromAddress := arpFrom(h.Address)
	var rules []nft.Rule
	if requests == probeRequests {
		rules = append(rules, slices.Concat(fromAddress, makeProbe()))
	}
	return nft.Chain{
		Name:     chainName(h.Address),
		Type:     nftables.ChainTypeFilter,
		Hook:     arpOutput,
		Priority: *nftables.ChainPriorityFilter,
		Rules:    append(rules, slices.Concat(fromAddress, verdict(expr.VerdictDrop))),
	}
}

// dropChain returns the chain that drops packets for the ports in h.Services, unless IPVS or NAT has already taken
// them.
func (h Hidden) dropChain() nft.Chain {
	const afterIPVS = 200
	drop := func(r PortRange) nft.Rule {
		toAddress := nft.MatchIP(h.Address, ipv4.destinationAt, ipv6.destinationAt, r.Protocol)
		return slices.Concat(toAddress, toPorts(r), verdict(expr.VerdictDrop))
	}
	return nft.Chain{
		Name:     chainName(h.Address),
		Type:     nftables.ChainTypeFilter,
		Hook:     *nftables.ChainHookInput,
		Priority: afterIPVS,
		Rules:    slicesx.Map(h.Services, drop),
	}
}
