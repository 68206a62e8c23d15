package netif

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nft"
)

// ClampTable is the name of the nftables table that holds the clamps. Its family is inet.
const ClampTable = "haldir_mss"

// Clamp lowers the MSS option of TCP connections from an address, so that the peer sends no
// larger segments. It never raises the option.
type Clamp struct {
	Address netip.Addr `json:"address"`
	Port    uint16     `json:"port"` // zero means all ports
	MSS     uint16     `json:"mss"`  // bytes
}

// String returns "192.0.2.100:80 to 1440".
func (c Clamp) String() string {
	return fmt.Sprintf("%s to %d", netip.AddrPortFrom(c.Address, c.Port), c.MSS)
}

// Compare orders clamps.
func (c Clamp) Compare(other Clamp) int {
	return cmp.Or(c.Address.Compare(other.Address), cmp.Compare(c.Port, other.Port), cmp.Compare(c.MSS, other.MSS))
}

// Clamps are the clamps in the kernel.
type Clamps = Rules[Clamp]

// ReadClamps reads the table. A kernel without nf_tables has none.
func (RealServer) ReadClamps(ctx context.Context) (Clamps, error) { return clampTable().read(ctx) }

// SetClamps replaces the table in one transaction, or removes it if want is empty.
func (RealServer) SetClamps(ctx context.Context, want []Clamp) error {
	return clampTable().set(ctx, want)
}

// clampTable returns the table of clamps. Its chain runs after source NAT, so that its rules match the address that the
// peer sees.
func clampTable() ruleTable[Clamp] {
	afterSourceNAT := *nftables.ChainPriorityNATSource + 10
	return ruleTable[Clamp]{
		family: nftables.TableFamilyINet,
		name:   ClampTable,
		chain: nft.Chain{
			Name:     "postrouting",
			Type:     nftables.ChainTypeFilter,
			Hook:     *nftables.ChainHookPostrouting,
			Priority: afterSourceNAT,
		},
		exprs:   clampExprs,
		parse:   clampOf,
		feature: "lowering the segment size of TCP by nftables",
		modules: "nf_tables",
	}
}

// Flags and options of TCP.
const (
	tcpSYN = 0x02
	tcpRST = 0x04

	optionMSS     = 2
	optionValueAt = 2 // after the kind and the length
)

// clampExprs returns the rule
//
//	meta nfproto F F saddr A meta l4proto tcp th sport N tcp flags syn / syn,rst tcp option maxseg size set M
func clampExprs(c Clamp) ([]expr.Any, error) {
	if !c.Address.IsValid() || c.MSS == 0 {
		return nil, fmt.Errorf("invalid clamp %s", c)
	}
	exprs := nft.MatchIP(c.Address, source4At, source6At, unix.IPPROTO_TCP)
	exprs = append(exprs,
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: tcpFlagsAt, Len: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{tcpSYN | tcpRST}, Xor: []byte{0}},
		nft.Equals([]byte{tcpSYN}))
	if c.Port != 0 {
		fromPort := nft.MatchBytes(expr.PayloadBaseTransportHeader, sourcePortAt, be16(c.Port))
		exprs = append(exprs, fromPort...)
	}
	exprs = append(exprs,
		&expr.Immediate{Register: 1, Data: be16(c.MSS)},
		&expr.Exthdr{SourceRegister: 1, Type: optionMSS, Offset: optionValueAt, Len: 2, Op: expr.ExthdrOpTcpopt})
	return exprs, nil
}

// clampOf decodes a rule that clampExprs built.
func clampOf(exprs []expr.Any) Clamp {
	// The indexes of the expressions that hold the values.
	const (
		addressIndex = 3
		portIndex    = 10
	)
	mssIndex := len(exprs) - 2
	return Clamp{
		Address: addressAt(exprs, addressIndex),
		Port:    numberAt(exprs, portIndex),
		MSS:     numberAt(exprs, mssIndex),
	}
}
