package relay

import (
	"context"
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/linux/nft"
)

func arpTable() *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyARP, Name: HiddenTable}
}

func inetTable() *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyINet, Name: HiddenTable}
}

// Hide replaces the hidden addresses in one transaction, and reports whether that changed anything.
func Hide(ctx context.Context, want []Hidden) (changed bool, err error) {
	changed, err = withConn(len(want), func(conn *nftables.Conn) (bool, error) {
		return hide(ctx, conn, want)
	})
	if err != nil {
		return false, fmt.Errorf("setting the nftables tables %s: %w", HiddenTable, err)
	}
	return changed, nil
}

func hide(ctx context.Context, conn *nftables.Conn, want []Hidden) (changed bool, err error) {
	for table, chains := range hiddenChains(want) {
		diff, err := compare(ctx, conn, table, chains)
		if err != nil {
			return false, err
		}
		for _, chain := range diff.missing {
			if err := chain.add(conn, table); err != nil {
				return false, err
			}
		}
		diff.removeSurplus(conn)
		changed = changed || diff.hasChanges()
	}
	return changed, conn.Flush()
}

// hiddenChain is one of the chains of a hidden address.
type hiddenChain interface {
	add(*nftables.Conn, *nftables.Table) error
}

// hiddenChains returns the chains that some hidden addresses need in each table.
func hiddenChains(all []Hidden) map[*nftables.Table][]hiddenChain {
	var arp, inet []hiddenChain
	for _, h := range all {
		if h.Address.Is4() {
			arp = append(arp, silenceChain(h))
		}
		if len(h.Services) > 0 {
			inet = append(inet, dropChain(h))
		}
		if h.In != "" {
			inet = append(inet, h.counterAt(beforeDNAT), h.counterAt(afterDNAT), h.counterAt(atInput))
		}
	}
	return map[*nftables.Table][]hiddenChain{arpTable(): arp, inetTable(): inet}
}

// silenceChain drops the kernel's ARP replies for an address. A request that has the address as its sender becomes a
// probe (RFC 5227), from which neighbours learn nothing. The request is not dropped, because the host needs the answer
// to reach the client.
type silenceChain Hidden

func (h silenceChain) add(conn *nftables.Conn, table *nftables.Table) error {
	const (
		arpOutput = 1 // NF_ARP_OUT
		header    = expr.PayloadBaseNetworkHeader
		opcodeAt  = 6
		senderAt  = 14
		request   = 1
	)
	chain := conn.AddChain(&nftables.Chain{
		Table:    conn.AddTable(table),
		Name:     chainName(h),
		Type:     nftables.ChainTypeFilter,
		Hooknum:  nftables.ChainHookRef(arpOutput),
		Priority: nftables.ChainPriorityFilter,
	})
	ipv4OverEthernet := nft.MatchBytes(header, 0, []byte{
		0, 1, // hardware type: Ethernet
		8, 0, // protocol type: IPv4
		6, 4, // the lengths of their addresses
	})
	hasSender := nft.MatchBytes(header, senderAt, h.Address.AsSlice())
	fromAddress := slices.Concat(ipv4OverEthernet, hasSender)
	isRequest := nft.MatchBytes(header, opcodeAt, be16(request))
	clearSender := store(header, senderAt, make([]byte, 4))
	addRules(conn, chain,
		slices.Concat(fromAddress, isRequest, clearSender),
		slices.Concat(fromAddress, verdict(expr.VerdictDrop)))
	return nil
}

// dropChain drops packets for the ports of an address's services, unless IPVS or NAT has taken them.
type dropChain Hidden

// portsToDrop returns the ports of the services of a hidden address. It returns none if another interface has the
// address, because this host is then also a real server.
func (h dropChain) portsToDrop() (Ports, error) {
	assigned, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("reading the addresses of the host: %w", err)
	}
	for _, a := range assigned {
		if !a.IP.Equal(h.Address.AsSlice()) {
			continue
		}
		link, err := netlink.LinkByIndex(a.LinkIndex)
		if err == nil && link.Attrs().Name != h.Interface {
			return nil, nil
		}
	}
	return h.Services, nil
}

func (h dropChain) add(conn *nftables.Conn, table *nftables.Table) error {
	const afterIPVS = 200
	ports, err := h.portsToDrop()
	if err != nil {
		return err
	}
	chain := conn.AddChain(&nftables.Chain{
		Table:    conn.AddTable(table),
		Name:     chainName(h),
		Type:     nftables.ChainTypeFilter,
		Hooknum:  nftables.ChainHookInput,
		Priority: nftables.ChainPriorityRef(afterIPVS),
	})
	for _, r := range ports {
		toAddress := nft.MatchIP(h.Address, ipv4.destinationAt, ipv6.destinationAt, r.Protocol)
		rule := slices.Concat(toAddress, toPorts(r), verdict(expr.VerdictDrop))
		addRules(conn, chain, rule)
	}
	return nil
}
