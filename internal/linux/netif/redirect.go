package netif

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"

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
