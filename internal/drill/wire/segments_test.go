package wire

import (
	"net/netip"
	"reflect"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
)

func TestSegmentsOfAStatus(t *testing.T) {
	got := Segments(api.Status{
		Node:      "lvs2",
		Directors: []api.DirectorStatus{{Node: "lvs1", Address: "192.0.2.1"}},
		Routers: []api.RouterStatus{
			{
				Name:      "edge",
				Interface: "eth0",
				VRID:      51,
				Addresses: []api.AddressStatus{
					{Address: "192.0.2.100/24"},
					{Address: "2001:db8::100/64", Extra: true},
				},
			},
			{Name: "edge/ipv6", Interface: "eth0", VRID: 51, Addresses: []api.AddressStatus{{Address: "2001:db8::200/64"}}},
			{Name: "inside", Interface: "eth1", VRID: 52, Addresses: []api.AddressStatus{{Address: "10.0.0.1/24"}}},
		},
	})
	nodes := map[netip.Addr]string{lvs1: "lvs1"}
	want := []Segment{{
		Interface: "eth0",
		Node:      "lvs2",
		Nodes:     nodes,
		Other:     "lvs1",
		Routers:   map[Router]string{{VRID: 51}: "edge", {VRID: 51, IPv6: true}: "edge/ipv6"},
		Addresses: map[netip.Addr]bool{vip: true, vip6: true, netip.MustParseAddr("2001:db8::200"): true},
	}, {
		Interface: "eth1",
		Node:      "lvs2",
		Nodes:     nodes,
		Other:     "lvs1",
		Routers:   map[Router]string{{VRID: 52}: "inside"},
		Addresses: map[netip.Addr]bool{netip.MustParseAddr("10.0.0.1"): true},
	}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("segments are %+v\nwant %+v", got, want)
	}
}
