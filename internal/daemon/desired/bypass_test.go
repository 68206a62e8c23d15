package desired

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

func TestServersWithTheVirtualAddressBypassARouteFromIt(t *testing.T) {
	tests := []struct {
		forward forwarding.Mode
		to      string
		want    []string
	}{
		{forwarding.DR, "192.0.2.0/24", []string{"192.0.2.11/32 dev eth0 metric 65536"}},
		{forwarding.DR, "0.0.0.0/0", nil},
		{forwarding.NAT, "192.0.2.0/24", nil},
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
		state := Compute(Inputs{Config: c, Roles: master()})
		got := slicesx.Map(state.Routing.Routes, netif.VirtualRoute.String)
		if !slices.Equal(got, append(test.want, r.Text())) {
			t.Errorf("%+v: routes %q", test, got)
		}
	}
}
