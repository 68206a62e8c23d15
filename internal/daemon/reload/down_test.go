package reload

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func TestServicesAreDownWithTheirBlockUnlessTheFailingOnesAreKnown(t *testing.T) {
	c := configtest.Pair("lvs1")
	other := c.Services[0]
	other.Name = "test"
	other.Listen = []netip.AddrPort{netip.MustParseAddrPort("192.0.2.100:81")}
	c.Services = append(c.Services[:1], other)
	failing := map[ipvsctl.ServiceKey]bool{desired.ServiceKey(other, other.Listen[0]): true}
	onlyTest, both := []string{"test"}, []string{"test", "web"}

	tests := map[string]struct {
		empty  bool // the pool of test
		router RouterOutage
		want   []string
	}{
		"an empty pool":             {true, RouterOutage{Name: "another"}, onlyTest},
		"its clients fail":          {false, RouterOutage{Name: "edge", Cause: api.CauseTraffic, Failing: failing}, onlyTest},
		"unknown clients fail":      {false, RouterOutage{Name: "edge", Cause: api.CauseTraffic}, both},
		"an empty pool, and no VIP": {true, RouterOutage{Name: "edge", Cause: api.CauseHost}, both},
	}
	for name, test := range tests {
		outage := Outage{Exists: true, Services: map[string]bool{"test": test.empty}, Routers: []RouterOutage{test.router}}
		if got := outage.Down(c).Services; !slices.Equal(got, test.want) {
			t.Errorf("%s: %q are down, want %q", name, got, test.want)
		}
	}
}
