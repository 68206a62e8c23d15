package cli

import (
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/realserver"
)

func TestRealAndSorryServersHoldAddressesOfTheirFamily(t *testing.T) {
	cfg := &config.Config{Services: []config.Service{{
		Name:     "web",
		Protocol: "tcp",
		Forward:  "dr",
		Listen: []netip.AddrPort{
			netip.MustParseAddrPort("192.0.2.100:80"),
			netip.MustParseAddrPort("[2001:db8::100]:80"),
		},
		Real: []config.Real{
			{Address: netip.MustParseAddr("192.0.2.11")},
			{Address: netip.MustParseAddr("2001:db8::12")},
		},
		Pool: config.Pool{Sorry: &config.Real{Address: netip.MustParseAddr("192.0.2.9")}},
	}}}
	tests := map[string]string{
		"192.0.2.11":   "192.0.2.100/32",
		"192.0.2.9":    "192.0.2.100/32",
		"2001:db8::12": "2001:db8::100/128",
	}
	for own, holds := range tests {
		address := realserver.HostAddress{Interface: "eth0", Address: netip.MustParseAddr(own)}
		host := realserver.Host{Addresses: []realserver.HostAddress{address}}
		state, err := realserver.Desired(realserverCluster(cfg), host)
		if err != nil {
			t.Fatalf("%s: %v", own, err)
		}
		if len(state.Addresses) != 1 || state.Addresses[0].Prefix.String() != holds {
			t.Errorf("%s holds %v, want %s", own, state.Addresses, holds)
		}
	}
}

func TestRealServerHidesVirtualAddressesNextToAnycast(t *testing.T) {
	cfg := configtest.Pair("rs1")
	cfg.Anycast = []config.Anycast{{Name: "routed", Addresses: []netip.Addr{netip.MustParseAddr("203.0.113.10")}}}
	host := realserver.Host{Addresses: []realserver.HostAddress{
		{Interface: "eth0", Address: netip.MustParseAddr("192.0.2.11")},
	}}
	state, err := realserver.Desired(realserverCluster(cfg), host)
	if err != nil || len(state.Silences) != 1 {
		t.Errorf("got the ARP rules %v (%v), want one for 192.0.2.100", state.Silences, err)
	}
}
