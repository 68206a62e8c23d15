package realserver

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// Desired returns the State that the host needs for all services that list one of the host's addresses as a real
// server, or that still have Host.Sessions. If there is no such service, the error wraps ErrNoService and lists the
// addresses of the host.
func Desired(cluster Cluster, host Host) (State, error) {
	n := newNeeds(host.MTU)
	for _, service := range cluster.Services {
		members := host.listing(service)
		if len(members) == 0 && host.hasSessions(service) {
			members = host.likelyListing(service, cluster.VIPs)
		}
		for _, m := range members {
			if err := n.add(service, m.server, m.ifname); err != nil {
				return State{}, err
			}
		}
	}
	if len(n.own) == 0 {
		return State{}, fmt.Errorf("%w (it has %s)", ErrNoService, host)
	}
	state := n.state(cluster.VIPs)
	state.Directs = cluster.Directs
	state.Unlisted = !cluster.lists(host)
	if !state.Directs {
		state.addSilences()
	}
	return state, nil
}

// needs collects the items of a State. Most of its maps lead from an item to the services that need it.
type needs struct {
	sysctls   map[setting]serviceSet
	tunnels   map[string]serviceSet
	addresses map[netif.Address]serviceSet
	replies   map[netip.Addr]serviceSet
	redirects map[netif.Redirect]serviceSet
	clamps    map[netif.Clamp]serviceSet
	ports     map[netip.AddrPort]serviceSet
	own       map[HostAddress]bool    // the host's addresses that services list as real servers
	endpoints map[netip.AddrPort]bool // the local addresses of the services' TCP connections
	hostMTU   map[string]int          // the current MTU of each interface
	tunnelMTU map[string]int          // the MTU to set on each tunnel device; missing if unknown
}

// serviceSet is a set of service names.
type serviceSet map[string]bool

// setting is a Sysctl without its services, so that it can be the key of a map.
type setting struct {
	netif.Sysctl
	also string // a second acceptable value, or empty
}

func (s setting) compare(other setting) int { return strings.Compare(s.Path, other.Path) }

func newNeeds(hostMTU map[string]int) needs {
	return needs{
		sysctls:   map[setting]serviceSet{},
		tunnels:   map[string]serviceSet{},
		addresses: map[netif.Address]serviceSet{},
		replies:   map[netip.Addr]serviceSet{},
		redirects: map[netif.Redirect]serviceSet{},
		clamps:    map[netif.Clamp]serviceSet{},
		ports:     map[netip.AddrPort]serviceSet{},
		own:       map[HostAddress]bool{},
		endpoints: map[netip.AddrPort]bool{},
		hostMTU:   hostMTU,
		tunnelMTU: map[string]int{},
	}
}

// add collects the items that a service needs on one real server. ifname is the interface that has the server's
// address.
func (n needs) add(service Service, server netip.AddrPort, ifname string) error {
	own := HostAddress{Interface: ifname, Address: server.Addr()}
	n.own[own] = true
	port := cmp.Or(server.Port(), service.Listen.Port())
	local := netip.AddrPortFrom(server.Addr(), port)
	switch forwarding.Mode(service.Forward) {
	case forwarding.DR:
		if service.Redirect {
			redirect := netif.Redirect{
				Protocol: service.Protocol,
				Address:  service.Listen.Addr(),
				Port:     service.Listen.Port(),
				To:       local.Port(),
			}
			addNeed(n.redirects, redirect, service.Name)
			n.addEndpoint(service, local)
		} else {
			n.hideVIPs(service, ifname)
			n.addVIPs(service, Loopback)
		}
	case forwarding.TUN:
		outer6 := server.Addr().Is6()
		n.decapsulate(service, outer6, ifname)
	case forwarding.NAT:
		// With a redirected route, replies would bypass the director.
		if server.Addr().Is6() {
			n.setSysctl(service, confPath("ipv6", ifname, "accept_redirects"), "0")
		} else {
			n.setSysctl(service, confPath("ipv4", "all", "accept_redirects"), "0")
			n.setSysctl(service, confPath("ipv4", ifname, "accept_redirects"), "0")
		}
		addNeed(n.replies, server.Addr(), service.Name)
		n.addEndpoint(service, local)
	case forwarding.SNAT: // the server replies to the director as to any client
		n.addEndpoint(service, local)
	default:
		return fmt.Errorf("service %q: a real server cannot be set up for forwarding by %q", service.Name, service.Forward)
	}
	return nil
}

// hideVIPs adds the sysctls that stop the host from using other interfaces' addresses, such as the VIPs, in ARP. IPv6
// needs no setting: neighbor discovery answers only for the addresses of the interface that received the solicitation
// (RFC 4861, section 7.2.3), and sends from one of them.
func (n needs) hideVIPs(service Service, ifname string) {
	if service.Listen.Addr().Is6() {
		return
	}
	for _, name := range []string{"all", ifname} {
		// The value 2 has the same effect, and also requires that the sender is in the subnet of
		// the interface.
		n.setSysctlOr(service, confPath("ipv4", name, "arp_ignore"), "1", "2")
		n.setSysctl(service, confPath("ipv4", name, "arp_announce"), "2")
	}
}

// addVIPs puts the VIPs of the service on an interface.
func (n needs) addVIPs(service Service, ifname string) {
	vips := append([]netip.Addr{service.Listen.Addr()}, service.VIPs...)
	for _, vip := range vips {
		address := netif.Address{Interface: ifname, Prefix: netip.PrefixFrom(vip, vip.BitLen())}
		addNeed(n.addresses, address, service.Name)
	}
	n.addEndpoint(service, service.Listen)
}

// addEndpoint records the local address of the service's connections. It ignores protocols other than TCP, because
// Kernel.Connections lists only TCP connections.
func (n needs) addEndpoint(service Service, at netip.AddrPort) {
	if service.Protocol == "tcp" {
		n.endpoints[at] = true
	}
}

// confPath returns the path of a sysctl of an interface. The version is "ipv4" or "ipv6".
func confPath(version, ifname, key string) string {
	return "net/" + version + "/conf/" + ifname + "/" + key
}

// setSysctl records that the service needs a sysctl.
func (n needs) setSysctl(service Service, path, value string) {
	n.setSysctlOr(service, path, value, "")
}

// setSysctlOr is like setSysctl, with a second acceptable value.
func (n needs) setSysctlOr(service Service, path, value, also string) {
	sysctl := netif.Sysctl{Path: path, Value: value}
	addNeed(n.sysctls, setting{Sysctl: sysctl, also: also}, service.Name)
}

// addNeed records that the services need the item with this key.
func addNeed[K comparable](m map[K]serviceSet, key K, services ...string) {
	if m[key] == nil {
		m[key] = serviceSet{}
	}
	for _, name := range services {
		m[key][name] = true
	}
}

// state returns the collected items as a State. vips are the load balancer's VIPs (Cluster.VIPs).
func (n needs) state(vips []netip.Addr) State {
	via := slices.SortedFunc(slices.Values(vips), netip.Addr.Compare)
	via = slices.Compact(via)
	state := State{
		Own:       slices.SortedFunc(maps.Keys(n.own), compareHostAddresses),
		Endpoints: slices.SortedFunc(maps.Keys(n.endpoints), netip.AddrPort.Compare),
	}
	for s, services := range sortedNeeds(n.sysctls, setting.compare) {
		state.Sysctls = append(state.Sysctls, Sysctl{Sysctl: s.Sysctl, Also: s.also, Services: services})
	}
	for name, services := range sortedNeeds(n.tunnels, strings.Compare) {
		state.Tunnels = append(state.Tunnels, TunnelState{Name: name, MTU: n.tunnelMTU[name], Services: services})
	}
	for at, services := range sortedNeeds(n.ports, netip.AddrPort.Compare) {
		state.Ports = append(state.Ports, Port{At: at, Services: services})
	}
	for a, services := range sortedNeeds(n.addresses, netif.Address.Compare) {
		state.Addresses = append(state.Addresses, Address{Address: a, Services: services})
	}
	for r, services := range sortedNeeds(n.redirects, netif.Redirect.Compare) {
		state.Redirects = append(state.Redirects, Redirect{Redirect: r, Services: services})
	}
	for c, services := range sortedNeeds(n.clamps, netif.Clamp.Compare) {
		state.Clamps = append(state.Clamps, Clamp{Clamp: c, Services: services})
	}
	for from, services := range sortedNeeds(n.replies, netip.Addr.Compare) {
		ofOtherFamily := func(a netip.Addr) bool { return a.Is4() != from.Is4() }
		sameFamily := slices.DeleteFunc(slices.Clone(via), ofOtherFamily)
		state.Replies = append(state.Replies, Reply{From: from, Via: sameFamily, Services: services})
	}
	return state
}

func compareHostAddresses(a, b HostAddress) int {
	return cmp.Or(strings.Compare(a.Interface, b.Interface), a.Address.Compare(b.Address))
}

// addSilences adds one silence for each IPv4 VIP, even if the VIP is on several interfaces.
func (s *State) addSilences() {
	needed := map[netip.Addr]serviceSet{}
	for _, a := range s.Addresses {
		if vip := a.Prefix.Addr(); vip.Is4() {
			addNeed(needed, vip, a.Services...)
		}
	}
	for vip, services := range sortedNeeds(needed, netip.Addr.Compare) {
		silence := netif.Silence{Address: vip}
		s.Silences = append(s.Silences, Silence{Silence: silence, Services: services})
	}
}

// sortedNeeds yields the keys in the order that the function compare defines, each with the sorted names of the
// services that need it.
func sortedNeeds[K comparable](needed map[K]serviceSet, compare func(a, b K) int) iter.Seq2[K, []string] {
	return func(yield func(K, []string) bool) {
		for _, key := range slices.SortedFunc(maps.Keys(needed), compare) {
			services := slices.Sorted(maps.Keys(needed[key]))
			if !yield(key, services) {
				return
			}
		}
	}
}
