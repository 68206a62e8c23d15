package director

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestMarksComeAndGoWithTheRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			s := &n.config.Services[0]
			from := configtest.VIP.Prefix.Addr()
			s.Checks = nil
			s.FWMark = 7
			s.Listen = []netip.AddrPort{netip.AddrPortFrom(from, 0)}
			s.Marked = []config.Range{{From: from, To: from, FromPort: 80, ToPort: 89}}
		})
		defer n.end()
		settle(election)
		calls := n.host.Did()
		service := slices.Index(calls, "ipvs adding service fwmark 7 ipv4")
		marks := slices.Index(calls, "1 marks")
		address := slices.Index(calls, "add 192.0.2.100/24")
		announced := slices.Index(calls, "announce 192.0.2.100")
		if service < 0 || marks < 0 {
			t.Errorf("a takeover is %q, want the service and its marks", calls)
		}
		if address < service || address < marks || announced < address {
			t.Errorf("a takeover is %q, want the service and its marks before the address and the announcement", calls)
		}
		if err := n.stopDirector(); err != nil {
			t.Fatal(err)
		}
		calls = n.host.Did()
		if !slices.Contains(calls, "0 marks") {
			t.Errorf("a stop is %q, want the marks gone", calls)
		}
	})
}
