package peermsg

import (
	"net/netip"
	"testing"
)

var (
	near = netip.MustParseAddr("192.0.2.2")
	far  = netip.MustParseAddr("198.51.100.2")
)

func onlyNearIsOnLink(d Datagram) bool { return d.From == near }

func TestAPathAcceptsItsLinkOrItsPeers(t *testing.T) {
	multicast := []Path{{Interface: "eth0"}}
	unicast := []Path{{Interface: "eth0", Peers: []netip.Addr{far}}}
	limited := []Path{{Interface: "eth0", Peers: []netip.Addr{far}, MinTTL: 254}}
	tests := map[string]struct {
		paths  []Path
		ifname string
		from   netip.Addr
		ttl    int
		want   bool
	}{
		"from the link":          {multicast, "eth0", near, 255, true},
		"from behind a router":   {multicast, "eth0", near, 254, false},
		"from another link":      {multicast, "eth1", near, 255, false},
		"of another family":      {multicast, "eth0", netip.MustParseAddr("fe80::1"), 255, false},
		"from a peer":            {unicast, "eth1", far, 60, true},
		"from no peer":           {unicast, "eth0", near, 255, false},
		"with the lowest TTL":    {limited, "eth0", far, 254, true},
		"below the lowest TTL":   {limited, "eth0", far, 253, false},
		"without expected nodes": {nil, "eth0", near, 255, false},
	}
	for name, test := range tests {
		a := arrival{From: test.from, Interface: test.ifname, port: Port, ttl: test.ttl}
		if got := accepts(test.paths, a, onlyNearIsOnLink); got != test.want {
			t.Errorf("%s: accepted = %v, want %v", name, got, test.want)
		}
		a.port++
		if accepts(test.paths, a, onlyNearIsOnLink) {
			t.Errorf("%s: accepted from the port %d", name, a.port)
		}
	}
}

func TestBeaconCountsOnlyAfterOneRouter(t *testing.T) {
	multicast := []Path{{Interface: "eth0"}}
	sameLink := []Path{{Interface: "eth0", Peers: []netip.Addr{near, far}, MinTTL: 255}}
	tests := map[string]struct {
		paths []Path
		from  netip.Addr
		port  uint16
		ttl   int
		want  bool
	}{
		"no router":                 {multicast, near, Port, 255, false},
		"one router":                {multicast, near, Port, 254, true},
		"two routers":               {multicast, near, Port, 253, false},
		"another port":              {multicast, near, Port + 1, 254, false},
		"another network":           {multicast, far, Port, 254, true},
		"min_ttl, from the link":    {sameLink, near, Port, 254, true},
		"min_ttl, from another one": {sameLink, far, Port, 254, false},
	}
	for name, test := range tests {
		beacon := Datagram{From: test.from, Interface: "eth0", Payload: Beacon{Node: "lvs2"}.Encode()}
		a := arrival{Datagram: beacon, port: test.port, ttl: test.ttl}
		if got := accepts(test.paths, a, onlyNearIsOnLink); got != test.want {
			t.Errorf("%s: accepted = %v, want %v", name, got, test.want)
		}
	}
}
