package load

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

func TestListenersOfFirewallMarkService(t *testing.T) {
	c := load(t, "testdata/good/marks.toml", testHost())
	byName := map[string]config.Service{}
	for _, s := range c.Services {
		byName[s.Name] = s
	}
	addr := netip.MustParseAddr
	at := netip.MustParseAddrPort
	one := byName["one-port"]
	many := byName["many-ports"]
	expanded := byName["expanded"]
	wantAddresses := []netip.Addr{addr("192.0.2.100"), addr("192.0.2.101"), addr("192.0.2.102")}
	if got := one.Addresses(); !slices.Equal(got, wantAddresses) {
		t.Errorf("addresses %v, want %v", got, wantAddresses)
	}
	wantEndpoints := []netip.AddrPort{at("192.0.2.100:80"), at("192.0.2.102:80")}
	if got := one.Endpoints(); !slices.Equal(got, wantEndpoints) {
		t.Errorf("endpoints %v, want one of each range: %v", got, wantEndpoints)
	}
	// The check uses the only port of the service. A service with many ports is pinged instead.
	if one.Checks[0].Port != 80 || many.Checks[0].Port != 0 {
		t.Errorf("ports that are checked %d and %d, want 80 and none", one.Checks[0].Port, many.Checks[0].Port)
	}
	for _, s := range []config.Service{one, many} {
		if len(s.Listen) != 1 || s.Listen[0].Port() != 0 {
			t.Errorf("%s has the listeners %v, want one without a port", s.Name, s.Listen)
		}
	}
	if expanded.FWMark != 0 {
		t.Errorf("%s has the mark %d, want none", expanded.Name, expanded.FWMark)
	}
	got := expanded.Endpoints()
	if len(got) != 4 || !slices.Equal(got, expanded.Listen) {
		t.Errorf("without a mark the endpoints are %v, want four listeners", got)
	}
}
