package desired

import (
	"net/netip"
	"reflect"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/forwardguard"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestForwardingTellsInnerFromOuterInterfaces(t *testing.T) {
	type (
		interfaces = []forwardguard.Interface
		servers    = map[string]string // by listen address
	)
	const web = "192.0.2.100:80"
	usual := interfaces{{Name: "eth0"}, {Name: "eth1", Inner: true}, {Name: "eth2"}}
	tests := map[string]struct {
		gatewayOn string
		servers   servers
		want      interfaces
	}{
		"two networks":             {"eth1", servers{web: "10.1.0.11"}, usual},
		"an internal service":      {"eth1", servers{web: "10.1.0.11", "10.1.0.1:5432": "10.1.0.12"}, usual},
		"only an internal service": {"eth1", servers{"10.1.0.1:5432": "10.1.0.12"}, usual},
		"a second service with servers among the clients": {
			"eth1", servers{web: "10.1.0.11", "192.0.2.100:25": "192.0.2.11"}, usual,
		},
		"servers behind a router": {
			"eth1", servers{web: "10.9.0.11"},
			interfaces{{Name: "eth0"}, {Name: "eth1", Inner: true}, {Name: "eth2", Inner: true}},
		},
		"servers outside the VIPs' networks, and an internal service": {
			"eth1", servers{web: "10.9.0.11", "10.1.0.1:5432": "10.1.0.12"},
			interfaces{
				{Name: "eth0"},
				{Name: "eth1", Servers: []netip.Addr{netip.MustParseAddr("10.9.0.11")}},
				{Name: "eth2", Inner: true},
			},
		},
		"both networks on one interface": {
			"eth0", servers{web: "10.1.0.11"},
			interfaces{{Name: "eth0", ServerNetworks: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24")}}, {Name: "eth2"}},
		},
		"no NAT": {"eth1", nil, nil},
	}
	for name, test := range tests {
		c := configtest.Pair("lvs1")
		c.VRRP[0].Also = []config.ExtraAddress{
			{Prefix: netip.MustParsePrefix("10.1.0.1/24"), Interface: test.gatewayOn},
			{Prefix: netip.MustParsePrefix("10.2.0.1/24"), Interface: "eth2"},
		}
		for listen, server := range test.servers {
			c.Services = append(c.Services, config.Service{
				Forward: forwarding.NAT,
				Listen:  []netip.AddrPort{netip.MustParseAddrPort(listen)},
				Real:    []config.Real{{Address: netip.MustParseAddr(server)}},
			})
		}
		if got := Forwarding(c); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}
