// Package snat makes nftables replace the source of the connections that IPVS forwards by NAT, so that the replies
// return to the director whatever the routes of the real servers are. It replaces one table of each family in one
// transaction, and changes no other table. The rules see these connections only while net.ipv4.vs.conntrack is 1.
package snat

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// TableName is the name of our tables in the families ip and ip6.
const TableName = "haldir-snat"

// Rule replaces the source of the connections to a range of VIPs and ports.
type Rule struct {
	Protocol uint8      // IP protocol number
	From, To netip.Addr // inclusive, of the family of Source
	Ports    Ports
	Source   netip.Addr
	// ServerPorts lists the ports from which the real servers reply.
	ServerPorts []Ports
}

// Ports is an inclusive range of ports.
type Ports struct{ From, To uint16 }

// Modules returns the kernel modules that the rules need.
func Modules() []string {
	return []string{"nf_tables", "nf_conntrack", "nft_ct", "nft_nat", "nft_chain_nat"}
}

// family holds the parts of rules that depend on the address family.
type family struct {
	table nftables.TableFamily
	// destinationAt and addressLength give the place of the destination address in the IP header, in bytes.
	destinationAt, addressLength uint32
}

var families = []family{
	{table: nftables.TableFamilyIPv4, destinationAt: 16, addressLength: 4},
	{table: nftables.TableFamilyIPv6, destinationAt: 24, addressLength: 16},
}

// Set replaces all our rules in one transaction, or removes the tables if there are no rules. It reports whether it
// changed anything. Open connections keep their source as long as their family has any rule.
func Set(ctx context.Context, rules []Rule) (changed bool, err error) {
	changed, err = nft.Sync(ctx, tables(rules)...)
	if err != nil {
		return false, fmt.Errorf("setting the rules for source NAT: %w", explain(err))
	}
	return changed, nil
}

// Try returns an error if the kernel refuses the rules. They never take effect. The kernel may load modules.
func Try(rules []Rule) error { return explain(nft.Try(tables(rules)...)) }

// explain adds the cause if the kernel lacks a feature.
func explain(err error) error {
	if !nft.LacksFeature(err) {
		return err
	}
	return fmt.Errorf("this kernel lacks nftables, or its NAT or connection tracking%s: %w",
		phrase.Remedy("modprobe -a nft_ct nft_nat nft_chain_nat, and list them in /etc/modules-load.d; "+
			"for a container, on its host"), err)
}

// tables returns our table of each family.
func tables(rules []Rule) (all []nft.Table) {
	for _, f := range families {
		all = append(all, nft.Table{Family: f.table, Name: TableName, Chains: f.chains(rules)})
	}
	return all
}

// chains returns the chains for the rules of this family, or nil if there are no such rules.
func (f family) chains(rules []Rule) []nft.Chain {
	beforeSourceNAT := *nftables.ChainPriorityNATSource - 1
	afterSourceNAT := *nftables.ChainPriorityNATSource + 1
	// The first chain that translates a connection decides, so this one precedes the usual masquerading.
	sources := nft.Chain{
		Name:     "sources",
		Type:     nftables.ChainTypeNAT,
		Hook:     *nftables.ChainHookPostrouting,
		Priority: beforeSourceNAT,
	}
	// This chain drops replies of real servers that belong to no known connection; see dropStrays. IPVS takes the
	// packets of clients before this chain.
	strays := nft.Chain{
		Name:     "strays",
		Type:     nftables.ChainTypeFilter,
		Hook:     *nftables.ChainHookInput,
		Priority: afterSourceNAT,
	}

	type server struct {
		source netip.Addr
		ports  Ports
	}
	guarded := make(map[server]bool) // the servers that have a rule in strays
	for _, r := range rules {
		ofFamily := r.Source.BitLen() == 8*int(f.addressLength)
		if !ofFamily {
			continue
		}
		sources.Rules = append(sources.Rules, f.translate(r))
		for _, ports := range r.ServerPorts {
			s := server{source: r.Source, ports: ports}
			if r.Protocol == unix.IPPROTO_TCP && !guarded[s] {
				guarded[s] = true
				strays.Rules = append(strays.Rules, f.dropStrays(r, ports))
			}
		}
	}
	if len(sources.Rules) == 0 {
		return nil
	}
	return []nft.Chain{sources, strays}
}

// translate returns the rule: l4proto P, ct original daddr FROM-TO, ct original proto-dst PORTS, daddr != FROM-TO,
// counter, snat to SOURCE. A packet that still has its first destination was not forwarded by IPVS.
func (f family) translate(r Rule) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		nft.Equals([]byte{r.Protocol}),

		&expr.Ct{Key: expr.CtKeyDST, Register: 1},
		nft.CompareRange(expr.CmpOpEq, r.From.AsSlice(), r.To.AsSlice()),

		&expr.Ct{Key: expr.CtKeyPROTODST, Register: 1},
		r.Ports.match(),

		&expr.Payload{
			DestRegister: 1,
			Base:         expr.PayloadBaseNetworkHeader,
			Offset:       f.destinationAt,
			Len:          f.addressLength,
		},
		nft.CompareRange(expr.CmpOpNeq, r.From.AsSlice(), r.To.AsSlice()),

		&expr.Counter{},
		&expr.Immediate{Register: 1, Data: r.Source.AsSlice()},
		&expr.NAT{Type: expr.NATTypeSourceNAT, Family: uint32(f.table), RegAddrMin: 1, RegAddrMax: 1},
	}
}

// dropStrays returns the rule: daddr SOURCE, tcp sport PORTS, tcp flags ack, ct state new or invalid, counter, drop.
// After a takeover, connection tracking learns a connection from the next packet of its client. If the real server
// sends first, this host would answer with a reset, which ends the connection.
func (f family) dropStrays(r Rule, ports Ports) []expr.Any {
	const (
		sourcePortAt = 0 // in the header of TCP
		flagsAt      = 13
		ack          = 0x10
	)
	toSource := nft.MatchBytes(expr.PayloadBaseNetworkHeader, f.destinationAt, r.Source.AsSlice())
	isTCP := []expr.Any{&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, nft.Equals([]byte{unix.IPPROTO_TCP})}
	fromPorts := []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: sourcePortAt, Len: 2},
		ports.match(),
	}
	loadFlags := &expr.Payload{
		DestRegister: 1,
		Base:         expr.PayloadBaseTransportHeader,
		Offset:       flagsAt,
		Len:          1,
	}
	hasAck := nft.HasAnyBit(loadFlags, []byte{ack})
	loadState := &expr.Ct{Key: expr.CtKeySTATE, Register: 1}
	states := binaryutil.NativeEndian.PutUint32(expr.CtStateBitNEW | expr.CtStateBitINVALID)
	newOrInvalid := nft.HasAnyBit(loadState, states)
	drop := []expr.Any{&expr.Counter{}, &expr.Verdict{Kind: expr.VerdictDrop}}
	return slices.Concat(toSource, isTCP, fromPorts, hasAck, newOrInvalid, drop)
}

func (p Ports) match() expr.Any {
	from := binaryutil.BigEndian.PutUint16(p.From)
	to := binaryutil.BigEndian.PutUint16(p.To)
	return nft.CompareRange(expr.CmpOpEq, from, to)
}
