package config_test

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

func dualStack(t *testing.T) *config.Config {
	t.Helper()
	addresses := func() ([]load.HostAddress, error) {
		eth0 := net.Interface{Name: "eth0", Flags: net.FlagUp}
		return []load.HostAddress{{Interface: eth0, Prefix: netip.MustParsePrefix("2001:db8::1/64")}}, nil
	}
	c, err := load.Files("load/testdata/good/dual.toml", load.Options{Node: "lvs1", Addresses: addresses})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A [[vrrp]] block with IPv4 and IPv6 addresses becomes two virtual routers in one group. Routers leaves its own
// result unchanged.
func TestRoutersOfEachFamily(t *testing.T) {
	c := dualStack(t)
	check := func(routers []config.VRRP) {
		t.Helper()
		type router struct {
			name, group, checksum string
			addresses, peers      int
		}
		want := []router{
			{name: "edge", group: "edge/", checksum: "rfc5798", addresses: 1, peers: 2},
			{name: "edge/ipv6", group: "edge/", addresses: 2, peers: 2},
			{name: "six/ipv6", addresses: 1},
		}
		var got []router
		for _, v := range routers {
			got = append(got, router{v.Name, v.Group, v.Checksum, len(v.Addresses), len(v.Peers)})
		}
		if !slices.Equal(got, want) {
			t.Errorf("routers are %+v, want %+v", got, want)
		}
	}
	check(c.Routers())
	again := config.Config{VRRP: c.Routers()}
	check(again.Routers())
}

// A listener uses the real servers of its own IP family, or those of the other family through a tunnel.
func TestServiceAtAListener(t *testing.T) {
	c := dualStack(t)
	web := c.Services[0]
	dns := c.Services[1]
	old := c.Services[2]
	tests := []struct {
		service config.Service
		listen  string
		router  string
		real    string
		sorry   bool
	}{
		{web, "192.0.2.100:80", "edge", "192.0.2.11", false},
		{web, "[2001:db8::100]:80", "edge/ipv6", "[2001:db8::11]:8080 2001:db8::1", true},
		{dns, "[2001:db8::200]:53", "six/ipv6", "192.0.2.12", false},
		{old, "192.0.2.100:81", "edge", "2001:db8::11", false},
	}
	for _, test := range tests {
		listen := netip.MustParseAddrPort(test.listen)
		at := test.service.At(listen)
		servers := slicesx.Map(at.Real, config.Real.String)
		if got := strings.Join(servers, " "); got != test.real {
			t.Errorf("at %s: the real servers are %s, want %s", listen, got, test.real)
		}
		hasSorry := at.Pool.Sorry != nil
		if hasSorry != test.sorry {
			t.Errorf("at %s: has a sorry server: %t, want %t", listen, hasSorry, test.sorry)
		}
		if !slices.Equal(at.Listen, []netip.AddrPort{listen}) {
			t.Errorf("at %s: the listeners are %v", listen, at.Listen)
		}
		if got := test.service.Router(listen); got != test.router {
			t.Errorf("the router of %s is %q, want %q", listen, got, test.router)
		}
	}
}

// Additional addresses and routes move with the virtual router of their IP family, or else with the other one.
func TestExtrasGoWithTheirFamily(t *testing.T) {
	const also = `also = ["192.0.2.200/32", "2001:db8::f/128"]
routes = ["203.0.113.0/24 via 192.0.2.9", "2001:db8:9::/64 via 2001:db8::9"]
rules = ["from 2001:db8::100 lookup 100 priority 1000"]
`
	const service = `
[[service]]
name = "web"
listen = ["192.0.2.200:80", "[2001:db8::f]:80"]
forward = "tun"
real = [{ address = "192.0.2.11" }]
`
	block := func(addresses string) *config.Config {
		text := "[[vrrp]]\nname = \"edge\"\ninterface = \"eth0\"\nrouter_id = 51\naddresses = [" + addresses + "]\n" +
			also + service
		c, err := load.Texts([]config.Text{{Name: "a.toml", Text: text}}, load.Options{Node: "lvs1"})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	type extras struct{ also, routes, rules int }
	wantExtras := func(v config.VRRP, want extras) {
		t.Helper()
		got := extras{also: len(v.Also), routes: len(v.Routes), rules: len(v.Rules)}
		if got != want {
			t.Errorf("%s has %+v, want %+v", v.Name, got, want)
		}
	}
	listen6 := netip.MustParseAddrPort("[2001:db8::f]:80")

	both := block(`"192.0.2.100/24", "2001:db8::100/64"`)
	routers := both.Routers()
	wantExtras(routers[0], extras{also: 1, routes: 1})
	wantExtras(routers[1], extras{also: 1, routes: 1, rules: 1})
	if got := both.Services[0].Router(listen6); got != "edge/ipv6" {
		t.Errorf("the listener's router is %q, want that of its family", got)
	}
	one := block(`"192.0.2.100/24"`)
	routers = one.Routers()
	if len(routers) != 1 {
		t.Fatalf("routers %+v, want one", routers)
	}
	wantExtras(routers[0], extras{also: 2, routes: 2, rules: 1})
	if got := one.Services[0].Router(listen6); got != "edge" {
		t.Errorf("the listener's router is %q, want the only one", got)
	}
}
