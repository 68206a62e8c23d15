package netif

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// RedirectTable is the name of the nftables tables for redirects.
const RedirectTable = "haldir_realserver"

// Redirect makes this host accept packets for an address that it lacks. The packets go to a port at the receiving
// interface's own address. Replies use the original address as their source. A redirect has no effect while the
// receiving interface holds the original address.
type Redirect struct {
	Protocol string     `json:"protocol"` // tcp, udp or sctp
	Address  netip.Addr `json:"address"`
	Port     uint16     `json:"port"`
	To       uint16     `json:"to"`
}

// String returns "tcp 192.0.2.100:80 to port 8080".
func (r Redirect) String() string {
	return fmt.Sprintf("%s %s to port %d", r.Protocol, netip.AddrPortFrom(r.Address, r.Port), r.To)
}

// Compare orders redirects.
func (r Redirect) Compare(other Redirect) int {
	return cmp.Or(
		strings.Compare(r.Protocol, other.Protocol),
		r.Address.Compare(other.Address),
		cmp.Compare(r.Port, other.Port),
		cmp.Compare(r.To, other.To),
	)
}

// Redirects are the redirects in the kernel.
type Redirects = Rules[Redirect]

// redirectTables are the tables for redirects: normally a single inet table. Linux before 5.2 cannot redirect in the
// inet family, so it gets an ip table and an ip6 table instead.
type redirectTables struct{ inet, ip, ip6 ruleTable[Redirect] }

// ReadRedirects reads the tables. A kernel without nf_tables has none.
func (RealServer) ReadRedirects(ctx context.Context) (Redirects, error) {
	return allRedirects().read(ctx)
}

// SetRedirects replaces the redirects, in one transaction for each table. It removes tables
// without redirects. Existing connections are not affected.
func (RealServer) SetRedirects(ctx context.Context, want []Redirect) error {
	return allRedirects().set(ctx, want)
}

func (t redirectTables) read(ctx context.Context) (Redirects, error) {
	var all Redirects
	for _, table := range []ruleTable[Redirect]{t.inet, t.ip, t.ip6} {
		found, err := table.read(ctx)
		if err != nil {
			return Redirects{}, err
		}
		all.Present = all.Present || found.Present
		all.Rules = append(all.Rules, found.Rules...)
		all.Strange += found.Strange
	}
	all.Rules = sortedSet(all.Rules)
	return all, nil
}

func (t redirectTables) set(ctx context.Context, want []Redirect) error {
	var v4, v6 []Redirect // stay empty if the inet table works, which removes the other two tables
	err := t.inet.set(ctx, want)
	if errors.Is(err, errors.ErrUnsupported) {
		v4 = slicesx.Filter(want, func(r Redirect) bool { return r.Address.Is4() })
		v6 = slicesx.Filter(want, func(r Redirect) bool { return !r.Address.Is4() })
	} else if err != nil {
		return err
	}
	return errors.Join(t.ip.set(ctx, v4), t.ip6.set(ctx, v6))
}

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
