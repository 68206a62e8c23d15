package config_test

import (
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

func TestEachVIPKnowsItsInterface(t *testing.T) {
	prefix := netip.MustParsePrefix
	v := config.VRRP{
		Interface:  "eth0",
		Addresses:  []netip.Prefix{prefix("fe80::1/64"), prefix("2001:db8:1::1/64")},
		Attributes: []config.ExtraAddress{{Prefix: prefix("2001:db8:1::1/64"), Interface: "eth1"}},
		Also: []config.ExtraAddress{
			{Prefix: prefix("192.0.2.100/24")},
			{Prefix: prefix("10.0.0.1/24"), Interface: "eth2"},
			{Prefix: prefix("fe80::1/64"), Interface: "eth2"},
		},
	}
	want := []struct{ placed, found string }{
		{"eth0", "eth0"}, {"eth1", "eth1"}, {"eth0", "eth0"}, {"eth2", "eth2"},
		{"eth2", "eth0"}, // the advertised copy counts
	}
	placed := v.Placed()
	for i, vip := range v.VIPs() {
		if got := placed[i]; got.Prefix.Addr() != vip || got.Interface != want[i].placed {
			t.Errorf("entry %d is %s, want %s on %s", i, got.Text(), vip, want[i].placed)
		}
		if got := v.InterfaceOf(vip); got != want[i].found {
			t.Errorf("the interface of %s is %s, want %s", vip, got, want[i].found)
		}
	}
}
