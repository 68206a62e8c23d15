package acceptance

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

const startFirewall = "nft -f /etc/haldir/wall.nft"

// buildLayout creates the networks and hosts of a layout. It boots the nodes, but doesn't start haldir on them.
func (s *site) buildLayout() {
	l := s.layout
	s.serve(layoutVIP)
	if l.has(clientsOnLAN) {
		s.addOutside(hostIn(frontNetwork, 7), l.innerRouter())
	} else {
		s.addOutside(clientAddress, l.innerRouter())
	}
	servers := l.serverAddresses()
	switch {
	case s.proxies():
		servers = servers[:1]
	case l.has(jobNodes):
		servers = nil
	}
	for _, address := range servers {
		s.addRealServer(netip.AddrPortFrom(address, 80))
	}
	if l.secondJob() != "" {
		s.addRealServer(netip.AddrPortFrom(l.secondServer(), secondPort))
	}

	s.master, s.backup = s.newLayoutNode(0), s.newLayoutNode(1)
	if !l.has(twoNodes) {
		s.third = s.newLayoutNode(2)
		s.third.unpolled = true
	}
	if l.has(jobNodes) {
		s.reals = append(s.nodes(), s.reals...)
	}
	key := s.reals[0].Run("haldir pair key")
	for _, h := range s.nodes() {
		h.write("pair.key", key)
		h.prepare()
	}
}

// innerRouter returns the router's address in the inner network. With NAT, the usual address is a VIP.
func (l layout) innerRouter() netip.Addr {
	if l.usesNAT() {
		return hostIn(innerNetwork, 254)
	}
	return hostIn(innerNetwork, 1)
}

// serviceOn returns the service that a real server's port belongs to.
func (s *site) serviceOn(port uint16) config.Service {
	if s.layout.secondJob() != "" && port == secondPort {
		return s.config.Services[1]
	}
	return s.config.Services[0]
}

// newLayoutNode adds a node, whose boot script sets up its network the way a network manager would.
func (s *site) newLayoutNode(index int) *host {
	l := s.layout
	own := func(network netip.Addr) netip.Addr { return l.nodeAddresses(network)[index] }
	_, vrrpNetwork := l.vrrpLink()
	h := &host{Host: s.Host(fmt.Sprint("web", index+1)), site: s, addresses: []netip.Addr{own(vrrpNetwork)}}

	commands := s.plugInterface(h.Host, "eth0", own(frontNetwork))
	if !l.has(vipOnVRRP) || l.usesNAT() {
		commands = append(commands, s.plugInterface(h.Host, "eth1", own(innerNetwork))...)
	}
	if l.has(withAlso) {
		commands = append(commands, s.plugInterface(h.Host, "eth2", own(alsoNetwork))...)
	}
	commands = append(commands, s.routeCommands()...)
	h.write("network", strings.Join(commands, "\n")+"\n")
	h.setup = "ip -batch /etc/haldir/network\n"
	if l.hasFirewall() {
		h.write("wall.nft", l.firewallRules())
		h.setup += startFirewall + "\n"
	}

	h.write("haldir.toml", s.text)
	if s.proxies() {
		h.addHAProxy(netip.AddrPortFrom(l.serverAddresses()[0], 80))
	}
	if l.has(jobNodes) {
		h.addNginx(80)
		h.setup += "haldir realserver apply\n"
	}
	h.addHaldir("haldir")
	return h
}

// plugInterface connects the ports of a node's interface to the switch of an address's network. It returns the ip
// commands that turn them into the layout's kind of link and add its addresses.
func (s *site) plugInterface(h *testsite.Host, ifname string, address netip.Addr) (commands []string) {
	l := s.layout
	ip := func(format string, args ...any) { commands = append(commands, fmt.Sprintf(format, args...)) }
	ports := []string{ifname}
	switch {
	case l.has(bridged):
		ports = []string{ifname + "a"}
		ip("link add %s type bridge", ifname)
	case l.has(bonded):
		ports = []string{ifname + "a", ifname + "b"}
		ip("link add %s type bond mode active-backup miimon 100", ifname)
	}
	for _, port := range ports {
		h.Plug(port, switchOf(address), inNetwork(address).String()) // the address determines the MAC address
		ip("address flush dev %s scope global", port)
		if port != ifname {
			ip("link set %s down", port)
			ip("link set %s master %s", port, ifname)
			ip("link set %s up", port)
		}
	}
	ip("link set %s up", ifname)

	for _, a := range s.inEachFamily(address) {
		prefix := inNetwork(a)
		switch {
		case ifname == "eth0" && l.has(vipOnBare):
			continue
		case ifname == "eth0" && l.has(vipOnSlash32):
			prefix = netip.PrefixFrom(a, a.BitLen())
		}
		if a.Is6() {
			ip("address add %s dev %s nodad", prefix, ifname)
		} else {
			ip("address add %s dev %s", prefix, ifname)
		}
	}
	return commands
}

// routeCommands returns the ip commands that add a node's persistent routes.
func (s *site) routeCommands() (commands []string) {
	l := s.layout
	front, inner := s.inEachFamily(hostIn(frontNetwork, 1)), s.inEachFamily(l.innerRouter())
	for i, remote := range s.inEachFamily(remoteNetwork) {
		switch {
		case l.has(vipOnBare): // the config has a better default route for the master
			commands = append(commands,
				fmt.Sprintf("route add default via %s metric 2000", inner[i]),
				fmt.Sprintf("route add %s via %s", inNetwork(remote).Masked(), inner[i]))
		case l.has(vipOnSlash32):
			commands = append(commands, fmt.Sprintf("route add default via %s dev eth0 onlink", front[i]))
		default:
			commands = append(commands, fmt.Sprintf("route add default via %s", front[i]))
		}
	}
	return commands
}
