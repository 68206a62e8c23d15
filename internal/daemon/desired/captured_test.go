package desired

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestARouteYieldsIfAServerCannotAnswerItsSource(t *testing.T) {
	tests := []struct {
		forward forwarding.Mode
		to      string
		yields  bool
	}{
		{forwarding.DR, "192.0.2.0/24", true},
		{forwarding.DR, "0.0.0.0/0", false},
		{forwarding.NAT, "192.0.2.0/24", false},
	}
	for _, test := range tests {
		r := config.Route{
			Destination: netip.MustParsePrefix(test.to),
			Interface:   "eth0",
			Source:      configtest.VIP.Prefix.Addr(),
			Table:       netif.MainTable,
		}
		c := configtest.Pair("lvs1")
		c.VRRP[0].Routes = []config.Route{r}
		c.Services[0].Forward = test.forward
		c.Services[0].Real = c.Services[0].Real[:1]
		got := Compute(Inputs{Config: c, Roles: master()}).Routing
		onlyConfigured := slices.Equal(got.Routes, []netif.VirtualRoute{netif.VirtualRoute(r)})
		if !onlyConfigured || slices.Equal(got.Yielding, got.Routes) != test.yields {
			t.Errorf("%+v: %+v", test, got)
		}
	}
}
