package load

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

// twoNetworks returns lvs1 with clients on eth0 and real servers on eth1.
func twoNetworks() Options {
	opt := typedHost()
	opt.Addresses = func() ([]HostAddress, error) {
		eth0 := net.Interface{Index: 2, Name: "eth0"}
		eth1 := net.Interface{Index: 3, Name: "eth1"}
		return []HostAddress{
			{eth0, netip.MustParsePrefix("192.0.2.1/24")},
			{eth0, netip.MustParsePrefix("2001:db8::1/64")},
			{eth1, netip.MustParsePrefix("10.0.0.1/24")},
		}, nil
	}
	return opt
}

// pairWith returns the configuration of a pair, with additional keys and these real servers.
func pairWith(router, service string, reals ...string) string {
	const pair = `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
priority = { lvs1 = 150, lvs2 = 100 }
%s
[[service]]
name = "web"
%s
`
	text := fmt.Sprintf(pair, router, service)
	for _, real := range reals {
		text += "[[service.real]]\naddress = \"" + real + "\"\n"
	}
	return text
}

const (
	usualAddress = `addresses = ["192.0.2.100/24"]`
	usualListen  = `listen = ["192.0.2.100:80"]`
	insideBlock  = `
[[vrrp]]
name = "inside"
interface = "eth1"
router_id = 52
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["10.0.0.254/24"]
`
)

// TestNetworksAreCompared loads valid files that cannot work on this host. If want is empty, the file is unusual but
// works.
func TestNetworksAreCompared(t *testing.T) {
	dr := func(addresses string) string { return pairWith(addresses, usualListen, "192.0.2.11") }
	nat := func(router string) string {
		return pairWith(router, usualListen+"\nforward = \"nat\"", "10.0.0.11:8080")
	}
	serviceAt := func(port, more string) string {
		listen := fmt.Sprintf(`listen = ["192.0.2.100:%s"]`, port)
		return pairWith(usualAddress, listen+"\n"+more, "192.0.2.11")
	}
	tests := map[string]struct{ text, want string }{
		"prefix too wide": {
			text: dr(`addresses = ["192.0.2.100/16"]`),
			want: `did you mean "192.0.2.100/24"?`,
		},
		"prefix too narrow": {
			text: dr(`addresses = ["192.0.2.100/25"]`),
			want: `would use the VIP to connect to 192.0.2.0/25`,
		},
		"prefix of IPv4 for IPv6": {
			text: dr(`addresses = ["192.0.2.100/24", "2001:db8::100/24"]`),
			want: `did you mean "2001:db8::100/64"?`,
		},
		"prefix with attributes": {
			text: dr(`addresses = ["192.0.2.100/16 label eth0:web"]`),
			want: `did you mean "192.0.2.100/24 label eth0:web"?`,
		},
		"single address": {
			text: dr(`addresses = ["192.0.2.100/32", "2001:db8::100/128"]`),
		},
		"wide prefix with vmac": {
			text: dr("vmac = true\naddresses = [\"192.0.2.100/16\"]"),
		},
		"other interface": {
			text: dr(`addresses = ["192.0.2.100/24", "10.0.0.100/24"]`),
			want: `this network is on eth1, but the address would be on eth0`,
		},
		"other interface by dev": {
			text: dr(`addresses = ["192.0.2.100/24", "10.0.0.100/24 dev eth1"]`),
		},
		"other network": {
			text: pairWith(`addresses = ["192.0.3.100/24"]`, `listen = ["192.0.3.100:80"]`, "192.0.2.11"),
			want: `the network on eth0 is 192.0.2.0/24`,
		},
		"private beside public": {
			text: dr(`addresses = ["172.16.0.1/24", "192.0.2.100/32"]`),
		},
		"peer on another interface": {
			text: dr(usualAddress + "\npeers = [\"192.0.2.1\", \"10.0.0.2\"]"),
			want: `adverts are sent on eth0 and do not reach it`,
		},
		"peers behind a router": {
			text: dr(usualAddress + "\npeers = [\"192.0.2.1\", \"198.51.100.2\"]"),
		},
		"dr behind a router": {
			text: pairWith(usualAddress, usualListen, "192.0.2.11", "10.9.9.12"),
			want: `dr reaches only servers on the networks of this host`,
		},
		"dr by a route": {
			text: pairWith(usualAddress+"\nroutes = [\"10.9.9.0/24 dev eth1\"]", usualListen, "10.9.9.12"),
		},
		"dr on the other network": {
			text: pairWith(usualAddress, usualListen, "10.0.0.11"),
			want: `track = [{ interface = "eth1" }]`,
		},
		"dr on a tracked network": {
			text: pairWith(usualAddress+"\ntrack = [{ interface = \"eth1\" }]", usualListen, "10.0.0.11"),
		},
		"dr with another network on the same link": {
			text: pairWith(`addresses = ["203.0.113.1/32"]`, `listen = ["203.0.113.1:80"]`, "192.0.2.11"),
		},
		"dr on the link of a further address": {
			text: pairWith(`addresses = ["192.0.2.100/24", "203.0.113.1/32 dev eth1"]`, usualListen, "10.0.0.11"),
		},
		"dr between the nodes": {
			text: pairWith(usualAddress, usualListen, "10.0.0.1", "10.0.0.2"),
		},
		"tun behind a router": {
			text: pairWith(usualAddress, usualListen+"\nforward = \"tun\"", "10.9.9.12"),
		},
		"nat without a gateway": {
			text: nat(usualAddress),
			want: `there is no VIP in this server's network 10.0.0.0/24`,
		},
		"the gateway goes into addresses": {
			text: nat(usualAddress),
			want: `"10.0.0.1/24 dev eth1" in the addresses setting`,
		},
		"with vmac, the gateway goes into also": {
			text: nat(usualAddress + "\nvmac = true"),
			want: `"10.0.0.1/24 dev eth1" in the also setting`,
		},
		"nat with a gateway": {
			text: nat(usualAddress + "\nalso = [\"10.0.0.254/24 dev eth1\"]"),
		},
		"nat with a single gateway": {
			text: nat(usualAddress + "\nalso = [\"10.0.0.254/32 dev eth1\"]"),
		},
		"gateway in a separate router": {
			text: nat(usualAddress + insideBlock),
			want: `a [[sync_group]] with members = ["edge", "inside"]`,
		},
		"gateway in the same group": {
			text: nat(usualAddress+insideBlock) +
				"[[sync_group]]\nname = \"both\"\nmembers = [\"edge\", \"inside\"]\n",
		},
		"http at a TLS port": {
			text: serviceAt("443", `check = { type = "http" }`),
			want: `type = "https"`,
		},
		"https at a port without TLS": {
			text: serviceAt("80", `check = [{ type = "ping" }, { type = "https", sni = "a.example" }]`),
			want: `check[1]: servers do not use TLS at port 80`,
		},
		"tcp for radius": {
			text: serviceAt("1812", "protocol = \"udp\"\ncheck = { every = \"1s\" }"),
			want: `servers answer only by UDP at port 1812`,
		},
		"tcp for dns": {
			text: serviceAt("53", "protocol = \"udp\"\ncheck = { type = \"tcp\" }"),
		},
		"http beside https": {
			text: serviceAt("443", `check = { type = "http", port = 8080 }`),
		},
		"https without a name": {
			text: serviceAt("443", `check = { type = "https" }`),
			want: `sni = "www.example.org"`,
		},
		"https by a name": {
			text: serviceAt("443", `check = { type = "https", host = "www.example.org" }`),
		},
		"https with a private authority": {
			text: serviceAt("443", `check = { type = "https", ca = "/etc/ca.pem" }`),
		},
		"smtp": {
			text: serviceAt("25", `check = { type = "smtp" }`),
		},
		"smtp with tls": {
			text: serviceAt("25", `check = { type = "smtp", starttls = true }`),
			want: `sni = "www.example.org"`,
		},
		"sorry server behind a router": {
			text: serviceAt("80", `sorry = "10.9.9.9"`),
			want: `dr reaches only servers on the networks of this host`,
		},
		"route by an unreachable gateway": {
			text: dr(usualAddress + "\nroutes = [\"203.0.113.0/24 via 10.77.0.1\"]"),
			want: `the gateway 10.77.0.1, because it is not in a network of this host`,
		},
		"route by a neighbour": {
			text: dr(usualAddress + "\nroutes = [\"203.0.113.0/24 via 192.0.2.254 src 192.0.2.100\"]"),
		},
		"route by a routed gateway": {
			text: dr(usualAddress + "\nroutes = [\"10.77.0.1/32 dev eth0\", \"203.0.113.0/24 via 10.77.0.1\"]"),
		},
		"route from a foreign address": {
			text: dr(usualAddress + "\nroutes = [\"203.0.113.0/24 via 192.0.2.254 src 192.0.2.200\"]"),
			want: `the kernel refuses src 192.0.2.200`,
		},
		"own address as gateway": {
			text: dr(usualAddress + "\ntrack = [{ gateway = \"192.0.2.100\" }]"),
			want: `answers only on a master`,
		},
		"own address as server": {
			text: dr(usualAddress + "\ntrack = [{ check = { port = 80, address = \"192.0.2.100\" }, weight = -60 }]"),
			want: `no address, so that each node checks its own server`,
		},
		"missing source interface": {
			text: serviceAt("80", `check = { source = "eth7" }`),
			want: `no interface "eth7" now: all checks from it fail`,
		},
		"missing source address": {
			text: serviceAt("80", `check = { source = "192.0.2.2" }`),
			want: `this host does not have this address`,
		},
		"source is virtual": {
			text: serviceAt("80", `check = { source = "192.0.2.100" }`),
		},
		"missing interface of an address": {
			text: dr(usualAddress + "\nalso = [\"10.7.0.1/24 dev eth7\"]"),
			want: `the address is missing`,
		},
		"missing interface of a route": {
			text: dr(usualAddress + "\nroutes = [\"10.7.0.0/24 dev eth7\"]"),
			want: `the route is missing`,
		},
		"missing interface of a tracker": {
			text: dr(usualAddress + "\ntrack = [{ gateway = \"192.0.2.254\", by = \"arp\", interface = \"eth7\" }]"),
			want: `the tracker is down`,
		},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			said := complaints(tryLoadText(t, c.text, twoNetworks()))
			if len(said) > 1 || !matchesMessage(said.Error(), c.want) {
				t.Errorf("got\n%v\nwant only %q", said, c.want)
			}
			elsewhere := twoNetworks()
			elsewhere.Node = "laptop"
			ofHost := func(d config.Diagnostic) bool {
				return strings.Contains(d.Message, "here") || strings.Contains(d.Message, "this host")
			}
			said = complaints(tryLoadText(t, c.text, elsewhere))
			if slices.ContainsFunc(said, ofHost) {
				t.Errorf("findings about this host, although it is not a director:\n%v", said)
			}
		})
	}
}

func TestEachCheckAtAWrongPortGetsItsOwnWarning(t *testing.T) {
	service := usualListen + "\n" +
		`check = [{ type = "http", port = 443 }, { type = "tls", port = 80, sni = "a.example" }]`
	text := pairWith(usualAddress, service, "192.0.2.11", "192.0.2.12")
	said := complaints(tryLoadText(t, text, twoNetworks()))
	wanted := []string{"check[0]: servers expect TLS", "check[1]: servers do not use TLS"}
	if len(said) != len(wanted) {
		t.Fatalf("got\n%v\nwant %q", said, wanted)
	}
	for i, want := range wanted {
		if !strings.Contains(said[i].Error(), want) {
			t.Errorf("got %v, want %q", said[i], want)
		}
	}
}

func TestWarningsOfAnOutageHaveARisk(t *testing.T) {
	const usual = usualAddress + "\n"
	for router, want := range map[string]config.Risk{
		`addresses = ["192.0.2.100/16"]`:                         config.RiskMismatch,
		`addresses = ["192.0.2.100/24", "10.7.0.1/24 dev eth7"]`: config.RiskMismatch,
		usual + `also = ["10.7.0.1/24 dev eth7"]`:                config.RiskMismatch,
		usual + `peers = ["192.0.2.1", "10.0.0.2"]`:              config.RiskMismatch,
		usual + `routes = ["203.0.113.0/24 via 10.77.0.1"]`:      config.RiskMismatch,
		`addresses = ["192.0.2.100/24 label web"]`:               "",
	} {
		opt := twoNetworks()
		opt.Awaited = func(string) bool { return true }
		said := complaints(tryLoadText(t, pairWith(router, usualListen, "192.0.2.11"), opt))
		if len(said) != 1 || said[0].Risk != want {
			t.Errorf("%s: got %#v, want one warning with the risk %q", router, said, want)
		}
	}
}

// The address owner may have the virtual address as its only address.
func TestAnOwnerHasItsAddress(t *testing.T) {
	opt := typedHost()
	pair := pairWith(`addresses = ["192.0.2.1/24"]`, `listen = ["192.0.2.1:80"]`, "192.0.2.11")
	text := strings.Replace(pair, "150", "255", 1)
	said := complaints(tryLoadText(t, text, opt))
	if len(said) > 0 {
		t.Errorf("got %v, want no findings", said)
	}
}
