package acceptance

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

// site has the machines of a recipe, with the addresses of the manual. The clients are behind a router.
type site struct {
	*testsite.Site
	recipe
	programs
	recorder *recorder
	// mayFlap makes a node count as OK if it only warns of flapping. That warning outlasts a cell.
	mayFlap bool

	clientAddress  netip.Addr
	outside        *testsite.Host                      // has the clients
	narrow         map[netip.Addr]*testsite.NarrowPath // by the address of that host
	master, backup *host                               // by their priorities, whatever their roles are
	third          *host                               // only in some layouts
	reals          []*host
	service        netip.AddrPort
	target         atomic.Pointer[netip.AddrPort] // of new connections; at first the service
	portsUsed      atomic.Uint32
}

var (
	nodeAddresses  = []string{"192.0.2.2", "192.0.2.3"}
	innerAddresses = []string{"10.1.0.2", "10.1.0.3"}
	clientAddress  = netip.MustParseAddr("198.51.100.7")
	// application is the server behind the proxies.
	application = netip.MustParseAddrPort("192.0.2.11:80")
)

func newSite(t *testing.T, p place, versions programs) *site {
	s := &site{Site: testsite.New(t), recipe: p.recipe, programs: versions, recorder: &recorder{origin: time.Now()}}
	s.brief = p.column.brief
	s.hangs = p.column.hangs
	s.text += chatTable
	if p.column.old {
		s.Program = s.lastRelease
	}
	return s
}

// serve sets the VIP that the clients connect to. For IPv6, they use its twin.
func (s *site) serve(vip netip.Addr) {
	s.service = netip.AddrPortFrom(vip, 80)
	s.target.Store(&s.service)
}

// build creates the networks, and boots the machines.
func (s *site) build() {
	s.serve(s.router().VIPs()[0])
	s.addOutside(clientAddress)

	if s.balances() {
		for _, real := range s.config.Services[0].At(s.service).Real {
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
		key := s.reals[0].Run("haldir pair key")
		s.master.write("pair.key", key)
		s.backup.write("pair.key", key)
	}
	s.master.start()
	if !s.router().Preempt { // the first master stays
		testenv.Await(s, "the preferred node to become master", s.hasHolder)
	}
	s.backup.start()
}

// hasHolder reports whether a node holds the VIP.
func (s *site) hasHolder() (held bool) {
	s.recorder.with(func(r *judge.Record) { held = len(r.Holders(s.recorder.now())) > 0 })
	return held
}

func (s *site) nodes() []*host {
	if s.third != nil {
		return []*host{s.master, s.backup, s.third}
	}
	return []*host{s.master, s.backup}
}

// addOutside adds the clients' host, and the router, which also gets an interface for each of the further addresses.
func (s *site) addOutside(client netip.Addr, further ...netip.Addr) {
	router := s.Host("router")
	gateways := []netip.Addr{hostIn(frontNetwork, 1), hostIn(clientAddress, 1), hostIn(remoteNetwork, 1)}
	s.connect(router, append(gateways, further...)...)
	router.Sysctl("1", "ipv4/ip_forward", "ipv6/conf/all/forwarding")
	// With tunnels, the answers come from outside the network of the virtual address.
	router.Sysctl("2", "ipv4/conf/all/rp_filter")

	s.outside = s.Host("client")
	s.clientAddress = client
	s.connect(s.outside, client)
	s.narrow = make(map[netip.Addr]*testsite.NarrowPath)
	for _, address := range s.inEachFamily(client) {
		s.outside.Route(gateway(address))
		if !s.layout.has(clientsOnLAN) {
			s.narrow[address] = testsite.NewNarrowPath(router, s.outside, address)
		}
	}
}

func (s *site) newHost(name string, addresses ...netip.Addr) *host {
	h := &host{Host: s.Host(name), site: s, addresses: addresses}
	s.connect(h.Host, addresses...)
	h.Route(slicesx.Map(h.ownAddresses(), gateway)...)
	h.write("haldir.toml", s.text)
	return h
}

func (s *site) newNode(name string, number int) *host {
	addresses := []netip.Addr{netip.MustParseAddr(nodeAddresses[number])}
	if strings.Contains(s.text, "eth1") {
		addresses = append(addresses, netip.MustParseAddr(innerAddresses[number]))
	}
	h := s.newHost(name, addresses...)
	switch {
	case s.firewall == nil:
	case s.proxies():
		h.setup = s.firewall.setup(s.blocks(s))
	default:
		h.setup = "nft -f " + s.rulesInGuest() + "\n"
	}
	if s.proxies() {
		h.addHAProxy(application)
	}
	h.addHaldir("haldir")
	return h
}

func (s *site) addRealServer(address netip.AddrPort) {
	h := s.newHost(fmt.Sprint("rs", len(s.reals)+1), address.Addr())
	h.addNginx(address.Port())
	answersDirectly := s.balances() && s.serviceOn(address.Port()).ServersHaveVIP()
	if answersDirectly || (s.balances() && s.page == production) {
		h.addHaldir("haldir-realserver")
	}
	if answersDirectly && s.layout.usesNAT() && inNetwork(innerNetwork).Contains(address.Addr()) {
		for _, router := range s.inEachFamily(s.layout.innerRouter()) { // the usual gateway is the master
			h.setup += fmt.Sprintf("ip route replace default via %s\n", router)
		}
	}
	h.start()
	s.reals = append(s.reals, h)
}

// connect gives a host an interface for each IPv4 address. Each network has a switch of its own.
func (s *site) connect(h *testsite.Host, addresses ...netip.Addr) {
	for i, address := range addresses {
		prefixes := slicesx.Map(s.inEachFamily(address), inNetwork)
		h.Plug(fmt.Sprint("eth", i), switchOf(address), slicesx.Map(prefixes, netip.Prefix.String)...)
	}
}
