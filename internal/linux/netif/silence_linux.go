package netif

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/haldir-lb/haldir/internal/linux/nft"
)

// SilenceTable is the name of the nftables table that holds the silences. Its family is arp.
const SilenceTable = "haldir_realserver"

// Silence is a rule that drops the kernel's outgoing ARP packets if their sender is the given address. It works
// regardless of arp_ignore and arp_announce, and of the interface that holds the address. It does not affect packet
// sockets.
type Silence struct {
	Address netip.Addr `json:"address"` // IPv4
}

func (s Silence) String() string { return fmt.Sprintf("about %s", s.Address) }

// Compare orders silences.
func (s Silence) Compare(other Silence) int { return s.Address.Compare(other.Address) }

// Silences are the silences in the kernel.
type Silences = Rules[Silence]

// ReadSilences reads the table. A kernel without nf_tables has none.
func (RealServer) ReadSilences(ctx context.Context) (Silences, error) {
	return silenceTable().read(ctx)
}

// SetSilences replaces the table in one transaction, or removes it if the list want is empty. It returns an
// *UnsupportedError if the kernel does not support ARP rules.
func (RealServer) SetSilences(ctx context.Context, want []Silence) error {
	return silenceTable().set(ctx, want)
}

func silenceTable() ruleTable[Silence] {
	return ruleTable[Silence]{
		family: nftables.TableFamilyARP,
		name:   SilenceTable,
		chain: nft.Chain{
			Name:     "output",
			Type:     nftables.ChainTypeFilter,
			Hook:     arpOutput,
			Priority: *nftables.ChainPriorityFilter,
		},
		exprs:   silenceExprs,
		parse:   silenceOf,
		feature: "rules for ARP by nftables",
		modules: "nf_tables with the family arp",
	}
}

// arpOutput is NF_ARP_OUT.
const arpOutput = 1

// CanSilence reports whether the kernel supports ARP rules. It tests that with a transaction that adds and deletes a
// table.
func (RealServer) CanSilence() (bool, error) {
	t := silenceTable()
	table := nft.Table{Family: t.family, Name: t.name, Chains: []nft.Chain{t.chain}}
	err := t.explain(nft.Try(table))
	if errors.Is(err, errors.ErrUnsupported) {
		return false, nil
	}
	if err != nil {
		return false, describe(err, "testing nftables rules for ARP")
	}
	return true, nil
}

// silenceExprs returns the rule
//
//	arp htype 1 arp ptype ip arp hlen 6 arp plen 4 arp saddr ip A drop
func silenceExprs(s Silence) ([]expr.Any, error) {
	if !s.Address.Is4() {
		return nil, fmt.Errorf("%s: ARP is only for IPv4", s.Address)
	}
	const senderAt = 14 // the offset of the sender's IP address
	header := []byte{
		0, 1, // hardware type: Ethernet
		8, 0, // protocol type: IPv4
		6, 4, // the lengths of their addresses
	}
	ipv4OverEthernet := nft.MatchBytes(expr.PayloadBaseNetworkHeader, 0, header)
	fromAddress := nft.MatchBytes(expr.PayloadBaseNetworkHeader, senderAt, s.Address.AsSlice())
	drop := []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}
	return slices.Concat(ipv4OverEthernet, fromAddress, drop), nil
}

// silenceOf decodes a rule that silenceExprs built.
func silenceOf(exprs []expr.Any) Silence {
	const addressIndex = 3 // of the expression that holds the address
	return Silence{Address: addressAt(exprs, addressIndex)}
}
