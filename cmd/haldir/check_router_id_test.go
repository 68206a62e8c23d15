package main

import (
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestCheckProposesAFreeRouterID(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Files = []string{"haldir.toml"}
	advert := func(id uint8, address string) facts.Advert {
		return facts.Advert{Interface: "eth0", Source: netip.MustParseAddr("192.0.2.7"), VRID: id, Addresses: []netip.Addr{netip.MustParseAddr(address)}}
	}
	const said = `haldir.toml: vrrp "edge" router_id = 51: 192.0.2.7 uses the same number for other addresses (did you mean router_id = `
	for name, test := range map[string]struct {
		heard []facts.Advert
		want  string
	}{
		"the other director":        {[]facts.Advert{advert(51, "192.0.2.100")}, ""},
		"a different number":        {[]facts.Advert{advert(52, "192.0.2.200")}, ""},
		"a stranger":                {[]facts.Advert{advert(51, "192.0.2.200")}, said + "100?)"},
		"strangers with both":       {[]facts.Advert{advert(51, "192.0.2.200"), advert(100, "192.0.2.201")}, said + "101?)"},
		"a stranger, and the other": {[]facts.Advert{advert(51, "192.0.2.100"), advert(51, "192.0.2.200")}, said + "100?)"},
	} {
		got := ""
		if found := usedRouterIDs(c, test.heard); len(found) > 0 {
			got = found.Error()
		}
		if got != test.want {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}
