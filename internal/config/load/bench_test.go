package load

import (
	"cmp"
	"flag"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

var benchServices = flag.Int("services", 10000, "the `number` of services in BenchmarkLoad")

// shape describes a config with any number of services, each with four real servers of its own.
type shape struct {
	name    string
	forward []string // the forwarding modes, which the services take turns at
	block   string   // further settings of the [[vrrp]] block
	service string   // further settings of each service
	sync    bool     // it has [connection_sync]
	// ownVIP gives each service its own VIP in also, and is the text that follows the address there.
	ownVIP  string
	gateway bool // the last VIP is in the real servers' network
	routed  bool // the real servers aren't in any of the host's networks
	anycast bool // each service has its own VIP in an [[anycast]] block
	// perBlock is the number of services per [[vrrp]] block. Zero puts them all in one.
	perBlock int
}

func shapes() []shape {
	const linger = `linger = "30s"`
	const route = `routes = ["10.1.0.0/16 via 192.0.2.9 src 192.0.2.150"]`
	dr, nat := []string{"dr"}, []string{"nat"}
	return []shape{
		{name: "plain", forward: dr},
		{name: "linger", forward: nat, block: linger, gateway: true},
		{name: "linger-sync", forward: nat, block: linger, gateway: true, sync: true},
		{name: "linger-sorry", forward: []string{"tun"}, block: linger, service: `sorry = "10.1.255.9"`},
		{name: "linger-bare-interface", forward: nat, block: linger, ownVIP: "/32 dev bare", gateway: true},
		{name: "linger-many-blocks", forward: []string{"nat", "dr"}, block: linger, perBlock: 5},
		{name: "nat-many-vips", forward: nat, ownVIP: "/32", gateway: true},
		{name: "nat-without-gateway", forward: nat, ownVIP: "/32"},
		{name: "dr-many-vips", forward: dr, ownVIP: "/32"},
		{name: "dr-unreachable", forward: dr, ownVIP: "/32", routed: true},
		{name: "dr-with-route", forward: dr, block: route, ownVIP: "/32"},
		{name: "dr-and-snat", forward: []string{"dr", "snat"}},
		{name: "anycast", forward: dr, anycast: true},
	}
}

// nth returns the address with index i in a /16 such as "10.1".
func nth(network string, i int) string {
	const hostsPerOctet = 250
	return fmt.Sprintf("%s.%d.%d", network, 1+i/hostsPerOctet, 1+i%hostsPerOctet)
}

// vipOf returns the VIP of the service with index i.
func (s shape) vipOf(i int) string {
	switch {
	case s.ownVIP != "" || s.anycast:
		return nth("10.9", i)
	case s.perBlock > 0:
		return nth("10.9", i/s.perBlock)
	}
	return "192.0.2.150"
}

// blocks returns the part of the config that holds the VIPs.
func (s shape) blocks(services int) string {
	const vrrp = "[[vrrp]]\nname = \"r%d\"\ninterface = %q\nrouter_id = %d\npriority = 100\naddresses = [%q]\n%s\n"
	var text strings.Builder
	if s.perBlock > 0 {
		for i := 0; i < services; i += s.perBlock {
			n := i / s.perBlock
			fmt.Fprintf(&text, vrrp, n, vlanOf(n), 1+n%routersPerVLAN, s.vipOf(i)+"/32", s.block)
		}
		return text.String()
	}

	var vips []string
	if s.ownVIP != "" || s.anycast {
		for i := range services {
			vips = append(vips, strconv.Quote(s.vipOf(i)+s.ownVIP))
		}
	}
	if s.gateway {
		vips = append(vips, `"10.1.0.1/16 dev eth10"`)
	}
	list := strings.Join(vips, ",\n")
	if s.anycast {
		return "[[anycast]]\nname = \"all\"\naddresses = [" + list + "]\n"
	}
	fmt.Fprintf(&text, vrrp, 0, "eth0", 51, "192.0.2.150/24", s.block)
	return text.String() + phrase.IfSet("also = [%s]\n", list)
}

// routersPerVLAN keeps the router IDs on an interface in range.
const routersPerVLAN = 250

func vlanOf(block int) string { return fmt.Sprint("vlan", block/routersPerVLAN) }

func (s shape) texts(services int) []config.Text {
	const realsPerService = 4
	const service = "[[service]]\nname = \"s%05d\"\nlisten = [\"%s:%d\"]\nforward = %q\n%s\n"
	network := "10.1"
	if s.routed {
		network = "10.2"
	}
	var text strings.Builder
	text.WriteString(s.blocks(services))
	if s.sync {
		text.WriteString("[connection_sync]\ninterface = \"eth0\"\nid = 51\n")
	}
	for i := range services {
		fmt.Fprintf(&text, service, i, s.vipOf(i), 10000+i, s.forward[i%len(s.forward)], s.service)
		for j := range realsPerService {
			fmt.Fprintf(&text, "[[service.real]]\naddress = %q\nweight = 1\n", nth(network, i*realsPerService+j))
		}
	}
	return []config.Text{{Name: "haldir.toml", Text: text.String()}}
}

// master returns a testHost that also holds the VIPs, and has 20 more addresses of its own.
func (s shape) master(tb testing.TB, services int) Options {
	opt := testHost()
	addresses, err := opt.Addresses()
	testenv.Must(tb, err)
	interfaces, err := opt.Interfaces()
	testenv.Must(tb, err)
	add := func(ifname, prefix string) {
		addresses = append(addresses, HostAddress{net.Interface{Name: ifname}, netip.MustParsePrefix(prefix)})
		if !slices.Contains(interfaces, ifname) {
			interfaces = append(interfaces, ifname)
		}
	}
	for i := range 20 {
		add(vlanOf(i*routersPerVLAN), fmt.Sprintf("172.16.%d.2/24", i))
	}
	if s.ownVIP != "" {
		_, dev, _ := strings.Cut(s.ownVIP, " dev ")
		for i := range services {
			add(cmp.Or(dev, "eth0"), s.vipOf(i)+"/32")
		}
	}
	opt.Addresses = func() ([]HostAddress, error) { return addresses, nil }
	opt.Interfaces = func() ([]string, error) { return interfaces, nil }
	return opt
}

// loading returns a function that loads a config of this shape, and finds its lingering services as the director does.
func (s shape) loading(tb testing.TB, services int) func() {
	texts := s.texts(services)
	opt := s.master(tb, services)
	return func() {
		c, err := Texts(texts, opt)
		testenv.Must(tb, err)
		c.LingeringServices()
	}
}

// BenchmarkLoad loads each shape with 10,000 services, or as many as the flag -services says.
func BenchmarkLoad(b *testing.B) {
	for _, s := range shapes() {
		b.Run(s.name, func(b *testing.B) {
			load := s.loading(b, *benchServices)
			for b.Loop() {
				load()
			}
		})
	}
}
