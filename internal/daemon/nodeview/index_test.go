package nodeview

import (
	"net/netip"
	"reflect"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

// Directors prefer IPv4 for their messages.
func TestPeerPathsOfFamilies(t *testing.T) {
	c := configtest.DualStack("lvs1")
	if got := NewIndex(c).Paths; len(got) != 1 || got[0].IPv6 {
		t.Errorf("paths %+v, want one over IPv4", got)
	}
	c.VRRP[0].Addresses = c.VRRP[0].Addresses[1:]
	want := []peermsg.Path{{Interface: "eth0", IPv6: true}}
	if got := NewIndex(c).Paths; !reflect.DeepEqual(got, want) {
		t.Errorf("paths %+v, want %+v", got, want)
	}
}

// Messages serve all routers of a path, so the most lenient one decides.
func TestPathHasTheLowestMinTTLOfItsRouters(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.VRRP[0].Peers = []netip.Addr{netip.MustParseAddr("192.0.2.2")}
	c.VRRP[0].MinTTL = 255
	if got := NewIndex(c).Paths; len(got) != 1 || got[0].MinTTL != 255 {
		t.Errorf("paths %+v, want one with the TTL 255", got)
	}
	second := c.VRRP[0]
	second.Name = "second"
	second.MinTTL = 250
	c.VRRP = append(c.VRRP, second)
	if got := NewIndex(c).Paths; len(got) != 1 || got[0].MinTTL != 250 {
		t.Errorf("paths %+v, want one with the TTL 250", got)
	}
}

func TestInterfaceOfAnAddressInAlsoIsWatched(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.VRRP[0].Also = []config.ExtraAddress{{Prefix: netip.MustParsePrefix("10.0.0.1/24"), Interface: "eth1"}}
	want := []peermsg.Path{{Interface: "eth0"}, {Interface: "eth1", Watched: true, Virtual: c.VIPs()}}
	if got := NewIndex(c).Paths; !reflect.DeepEqual(got, want) {
		t.Errorf("paths %+v, want %+v", got, want)
	}
}
