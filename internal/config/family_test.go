package config_test

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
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
		want := []router{{"edge", "edge/", "rfc5798", 1, 2}, {"edge/ipv6", "edge/", "", 2, 2}, {"six/ipv6", "", "", 1, 0}}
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
		real := ""
		for _, r := range at.Real {
			real += " " + r.String()
		}
		hasSorry := at.Pool.Sorry != nil
		if real != " "+test.real || hasSorry != test.sorry || !slices.Equal(at.Listen, []netip.AddrPort{listen}) {
			t.Errorf("at %s: real servers%s, sorry server %v, listeners %v", listen, real, at.Pool.Sorry, at.Listen)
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
	const service = "\n[[service]]\nname = \"web\"\nlisten = [\"192.0.2.200:80\", \"[2001:db8::f]:80\"]\nforward = \"tun\"\nreal = [{ address = \"192.0.2.11\" }]\n"
	block := func(addresses string) *config.Config {
		text := "[[vrrp]]\nname = \"edge\"\ninterface = \"eth0\"\nrouter_id = 51\naddresses = [" + addresses + "]\n" +
			also + service
		c, err := load.Texts([]config.Text{{Name: "a.toml", Text: text}}, load.Options{Node: "lvs1"})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	counts := func(v config.VRRP) [3]int { return [3]int{len(v.Also), len(v.Routes), len(v.Rules)} }
	listen6 := netip.MustParseAddrPort("[2001:db8::f]:80")

	both := block(`"192.0.2.100/24", "2001:db8::100/64"`)
	if r := both.Routers(); counts(r[0]) != [3]int{1, 1, 0} || counts(r[1]) != [3]int{1, 1, 1} {
		t.Errorf("the routers have %v and %v extras, routes and rules", counts(r[0]), counts(r[1]))
	}
	if got := both.Services[0].Router(listen6); got != "edge/ipv6" {
		t.Errorf("the listener's router is %q, want that of its family", got)
	}
	one := block(`"192.0.2.100/24"`)
	if r := one.Routers(); len(r) != 1 || counts(r[0]) != [3]int{2, 2, 1} {
		t.Errorf("routers %+v, want one with everything", r)
	}
	if got := one.Services[0].Router(listen6); got != "edge" {
		t.Errorf("the listener's router is %q, want the only one", got)
	}
}
