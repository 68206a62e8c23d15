package config_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Messages between directors leave the names out, and rely on their order.
func TestRouterNamesAreThoseOfTheRouters(t *testing.T) {
	four := netip.MustParsePrefix("192.0.2.100/24")
	six := netip.MustParsePrefix("2001:db8::100/64")
	c := config.Config{VRRP: []config.VRRP{
		{Name: "six", Addresses: []netip.Prefix{six}},
		{Name: "both", Addresses: []netip.Prefix{six, four}},
		{Name: "four", Addresses: []netip.Prefix{four}},
	}}
	got := c.RouterNames()
	want := slicesx.Map(c.Routers(), func(r config.VRRP) string { return r.Name })
	if len(got) != 4 || !slices.Equal(got, want) {
		t.Errorf("the names are %q, want %q", got, want)
	}
}
