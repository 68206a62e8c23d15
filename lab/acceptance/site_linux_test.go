package acceptance

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// site has the machines of a recipe, with the addresses of the manual. The clients are behind a router.
type site struct {
	*testing.T
	recipe
	programs
	installed string // the program that a host boots with
	recorder  *recorder

	switches, outside *testenv.Netns
	master, backup    *host // by their priorities, whatever their roles are
	reals             []*host
	service           netip.AddrPort
}

var (
	nodeAddresses  = []string{"192.0.2.2", "192.0.2.3"}
	innerAddresses = []string{"10.1.0.2", "10.1.0.3"}
	clientAddress  = netip.MustParseAddr("198.51.100.7")
	// application is the server behind the proxies.
	application = netip.MustParseAddrPort("192.0.2.11:80")
)

// build creates the networks, and boots the machines.
func (s *site) build() {
	s.service = netip.AddrPortFrom(s.router().VIPs()[0], 80)
	s.switches = testenv.NewNetns(s)
	s.addRouter()
	s.outside = testenv.NewNetns(s)
	s.connect(s.outside, "client", clientAddress)
	s.route(s.outside, clientAddress)

	if s.balances() {
		for _, real := range s.config.Services[0].Real {
			s.addRealServer(netip.AddrPortFrom(real.Address, cmp.Or(real.Port, s.service.Port())))
		}
	} else {
		s.addRealServer(application)
	}
	names := s.config.Nodes()
	priority := s.router().Priorities.For
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(priority(b), priority(a)) })
	s.master = s.newNode(names[0], 0)
	s.backup = s.newNode(names[1], 1)
	if s.keyed {
		key := s.reals[0].Run(s, "haldir pair key")
		s.master.write("pair.key", key)
		s.backup.write("pair.key", key)
	}
	s.master.boot()
	s.backup.boot()
}

func (s *site) nodes() []*host { return []*host{s.master, s.backup} }

func (s *site) addRouter() {
	router := testenv.NewNetns(s)
	s.connect(router, "router",
		netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("198.51.100.1"), netip.MustParseAddr("203.0.113.1"))
	// With tunnels, the answers come from outside the network of the virtual address.
	for name, value := range map[string]string{"ip_forward": "1", "conf/all/rp_filter": "2"} {
		var err error
		router.Do(s, func() { err = os.WriteFile("/proc/sys/net/ipv4/"+name, []byte(value), 0) })
		testenv.Must(s, err)
	}
}

func (s *site) newHost(name string, address netip.Addr) *host {
	h := &host{site: s, name: name, addresses: []netip.Addr{address}, disk: s.TempDir()}
	testenv.Must(s, os.Mkdir(h.disk+"/etc", 0o755))
	testenv.Must(s, os.Mkdir(h.disk+"/state", 0o755))
	h.write("haldir.toml", s.text)
	return h
}

func (s *site) newNode(name string, number int) *host {
	h := s.newHost(name, netip.MustParseAddr(nodeAddresses[number]))
	if strings.Contains(s.text, "eth1") {
		h.addresses = append(h.addresses, netip.MustParseAddr(innerAddresses[number]))
	}
	switch {
	case s.firewall == nil:
	case s.proxies():
		h.setup = s.firewall.setup(s.blocks(s))
	default:
		h.setup = "nft -f " + s.rulesInGuest() + "\n"
		if s.installed != s.current && s.config.Services[0].NAT() { // the manual of 0.6.0 asks for this
			h.setup += "sysctl -w net.ipv4.vs.conntrack=1\n"
		}
	}
	if s.proxies() {
		h.addHAProxy(application)
	}
	h.haldir = h.unit("haldir")
	return h
}

func (s *site) addRealServer(address netip.AddrPort) {
	h := s.newHost(fmt.Sprint("rs", len(s.reals)+1), address.Addr())
	h.addNginx(address.Port())
	if s.balances() && (s.config.Services[0].ServersHaveVIP() || s.page == production) {
		h.haldir = h.unit("haldir-realserver")
	}
	h.boot()
	s.reals = append(s.reals, h)
}

// connect gives a namespace an interface for each address. Each network is a /24 with a switch of its own.
func (s *site) connect(n *testenv.Netns, name string, addresses ...netip.Addr) {
	for i, address := range addresses {
		s.switches.Plug(s, n, testenv.Cable{
			Switch:    "sw" + gateway(address).String(),
			Port:      portName(name, i),
			Interface: fmt.Sprint("eth", i),
			MAC:       append(net.HardwareAddr{2, 0}, address.AsSlice()...),
			Address:   netip.PrefixFrom(address, 24).String(),
		})
	}
}

func portName(host string, number int) string { return fmt.Sprint(host, ".eth", number) }

// route adds the default route of a namespace with this address.
func (s *site) route(n *testenv.Netns, address netip.Addr) {
	var err error
	n.Do(s, func() { err = netlink.RouteAdd(&netlink.Route{Gw: gateway(address).AsSlice()}) })
	testenv.Must(s, err)
}

// gateway returns the first address in the network of an address.
func gateway(address netip.Addr) netip.Addr {
	return netip.PrefixFrom(address, 24).Masked().Addr().Next()
}
