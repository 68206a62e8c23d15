package netif

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nft"
)

const redirectChain = "prerouting"

var redirectProtocols = map[string]byte{"tcp": unix.IPPROTO_TCP, "udp": unix.IPPROTO_UDP, "sctp": unix.IPPROTO_SCTP}

func allRedirects() redirectTables {
	return redirectTables{
		inet: redirectTable(nftables.TableFamilyINet),
		ip:   redirectTable(nftables.TableFamilyIPv4),
		ip6:  redirectTable(nftables.TableFamilyIPv6),
	}
}

func redirectTable(family nftables.TableFamily) ruleTable[Redirect] {
	return ruleTable[Redirect]{
		family: family,
		name:   RedirectTable,
		chain: nft.Chain{
			Name:     redirectChain,
			Type:     nftables.ChainTypeNAT,
			Hook:     *nftables.ChainHookPrerouting,
			Priority: *nftables.ChainPriorityNATDest,
		},
		exprs:   redirectExprs,
		parse:   redirectOf,
		feature: "redirects by nftables",
		modules: "nf_tables, nft_redir and nft_fib_inet (before Linux 5.2 nft_fib_ipv4 and nft_fib_ipv6)",
	}
}

// redirectExprs returns the rule
//
//	meta nfproto F F daddr A meta l4proto P th dport N fib daddr . iif type != local redirect to :T
func redirectExprs(r Redirect) ([]expr.Any, error) {
	protocol, known := redirectProtocols[r.Protocol]
	hasPorts := r.Port != 0 && r.To != 0
	if !known || !r.Address.IsValid() || !hasPorts {
		return nil, fmt.Errorf("%s cannot be redirected", r)
	}
	toAddress := nft.MatchIP(r.Address, destination4At, destination6At, protocol)
	toPort := nft.MatchBytes(expr.PayloadBaseTransportHeader, destinationPortAt, be16(r.Port))
	notHeld := []expr.Any{ // by the receiving interface
		&expr.Fib{Register: 1, FlagDADDR: true, FlagIIF: true, ResultADDRTYPE: true},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: binary.NativeEndian.AppendUint32(nil, unix.RTN_LOCAL)},
	}
	redirect := []expr.Any{
		&expr.Immediate{Register: 1, Data: be16(r.To)},
		&expr.Redir{RegisterProtoMin: 1},
	}
	return slices.Concat(toAddress, toPort, notHeld, redirect), nil
}

// redirectOf decodes a rule that redirectExprs built.
func redirectOf(exprs []expr.Any) Redirect {
	// The indexes of the expressions that hold the values.
	const (
		addressIndex  = 3
		protocolIndex = 5
		portIndex     = 7
		toIndex       = 10
	)
	r := Redirect{
		Address: addressAt(exprs, addressIndex),
		Port:    numberAt(exprs, portIndex),
		To:      numberAt(exprs, toIndex),
	}
	protocol := dataAt(exprs, protocolIndex)
	for name, number := range redirectProtocols {
		if bytes.Equal(protocol, []byte{number}) {
			r.Protocol = name
		}
	}
	return r
}
