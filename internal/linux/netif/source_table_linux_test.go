package netif_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// The host doesn't have the VIP, as on a backup.
func TestSourceTablesSayWhetherTheyHaveADefaultRoute(t *testing.T) {
	testenv.Root(t)
	host := testsite.NewWith(t, "").Host("node").Plug("eth0", "lan", "192.0.2.2/24")
	vip := netip.MustParsePrefix("192.0.2.100/32")
	for _, step := range []struct {
		commands string
		want     []netif.SourceTable
	}{
		{"rule add from 192.0.2.7 lookup 7\nrule add from 192.0.2.100 fwmark 1 lookup 8", nil},
		{"rule add from 192.0.2.100 lookup 1000", []netif.SourceTable{{From: vip}}},
		{"route add default via 192.0.2.1\nroute add 10.0.0.0/8 via 192.0.2.1 table 1000", []netif.SourceTable{{From: vip}}},
		{"route add default via 192.0.2.1 table 1000", []netif.SourceTable{{From: vip, HasDefault: true}}},
	} {
		host.Batch("ip -batch -", step.commands)
		host.Do(func() error {
			got, err := netif.SourceTables(t.Context(), []netip.Addr{vip.Addr()})
			if !slices.Equal(got, step.want) {
				t.Errorf("after %q: got %v, want %v", step.commands, got, step.want)
			}
			return err
		})
	}
}
