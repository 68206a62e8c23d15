package netif

import (
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nft"
)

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
