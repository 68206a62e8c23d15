package netif

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// SourceTable is a routing table that a rule selects for all packets from a network.
type SourceTable struct {
	From       netip.Prefix
	HasDefault bool
}

// SourceTables returns the tables that rules select for packets from any of the given addresses. Unlike RouteTo, it
// also works for an address that this host doesn't have.
func SourceTables(ctx context.Context, from []netip.Addr) (all []SourceTable, err error) {
	rules, err := listWhole(ctx, func() ([]netlink.Rule, error) { return netlink.RuleList(netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("listing rules: %w", err)
	}
	for _, r := range rules {
		table := SourceTable{From: prefixOf(r.Src)}
		forEveryReply := r.Dst == nil && r.Mark == 0 && !r.Invert && (r.IifName == "" || r.IifName == "lo")
		ownTable := r.Table > 0 && r.Table != MainTable
		if !forEveryReply || !ownTable || !slices.ContainsFunc(from, table.From.Contains) {
			continue
		}
		if table.HasDefault, err = hasDefaultRoute(ctx, r.Table, table.From.Addr().Is6()); err != nil {
			return nil, err
		}
		all = append(all, table)
	}
	return all, nil
}

func hasDefaultRoute(ctx context.Context, table int, ipv6 bool) (bool, error) {
	family := uint8(unix.AF_INET)
	if ipv6 {
		family = unix.AF_INET6
	}
	onlyTable := nl.NewRtAttr(unix.RTA_TABLE, binary.NativeEndian.AppendUint32(nil, uint32(table)))
	request := append(routesRequest(family, anyProtocol), onlyTable.Serialize()...)
	found, err := nldump.List(ctx, unix.RTM_GETROUTE, request, func(body []byte) (routeMessage, bool) {
		r, ok := decodeRoute(body, family)
		return r, ok && r.table == table && r.kind == unix.RTN_UNICAST && r.destination.Bits() == 0
	})
	if err != nil && !errors.Is(err, unix.ENOENT) { // a table only exists once it has had a route
		return false, fmt.Errorf("listing the routes of table %d: %w", table, err)
	}
	return len(found) > 0, nil
}
