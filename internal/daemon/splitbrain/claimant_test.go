package splitbrain

import (
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

// A real server may answer for a virtual address. The network of some clouds answers for every address.
func TestClaimantIsIdentifiedByItsOtherAddresses(t *testing.T) {
	const mac = "12:34:56:78:9a:bc"
	vip := configtest.VIP.Prefix.Addr()
	server := netip.MustParseAddr("192.0.2.11")
	present := []netif.PresentAddress{
		{Address: configtest.VIP},
		{Interface: "eth0", Prefix: netip.MustParsePrefix("192.0.2.2/24")},
	}
	for _, cloud := range []bool{false, true} {
		v := nodeview.View{Index: nodeview.NewIndex(configtest.Pair("lvs1")), Now: time.Now()}
		d := New(nil, slog.New(slog.DiscardHandler))
		r := &otherMaster{role: ownRole{State: vrrp.Master}}
		d.others["edge"] = r
		q := Query{
			Interface: "eth0",
			Addresses: []netip.Addr{vip},
			servers:   serversOf(v, true /* ipv4 */),
			virtual:   v.Holders,
			routers:   []string{"edge"},
		}
		a := Answer{
			Query:     q,
			Claimants: map[netip.Addr]string{vip: mac},
			Known:     map[netip.Addr]string{},
		}
		for _, address := range q.Known(present) {
			if cloud || address == server {
				a.Known[address] = mac
			}
		}
		d.Answer(v, a)
		splitBrain := !r.Since.IsZero()
		blamesServer := r.Server == server
		want := !cloud
		if splitBrain != want || blamesServer != want {
			t.Errorf("in a cloud: %v; the second master is %+v", cloud, r.OtherMaster)
		}
	}
}
