package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// segmentKinds lists the findings about the ARP answers and VRRP adverts that the doctor sees on the network.
var segmentKinds = []Kind{
	{"duplicate-vip", Fault, "clients send to the host that answered or announced itself last"},
	{"vip-answered-by-real-server", Fault, "clients bypass the director and use only one real server"},
	{"vip-unanswered", Warning, "no host in the segment can reach the address"},
	{"neighbour-wrong", Warning, "this host sends packets for the address to a host that does not have it"},
	{
		"vrid-duplicate", Fault,
		"haldir ignores the other virtual router, " +
			"but that router may yield to this pair's adverts and leave its own addresses unserved",
	},
	{"two-masters", Fault, "two nodes have the addresses at the same time"},
	{"vrrp-mismatch", Warning, "the nodes drop each other's adverts, or use different timers"},
	{"vrrp-foreign", Note, "none; other virtual routers may share the segment"},
}

// Look returns what facts.LookAround should observe for Examine: the VIPs to probe, the interfaces to listen on, the
// firewall's test packets and the services to connect to. It asks to listen for twice the longest advert interval, but
// for at least one second and at most five.
func Look(in Input) facts.Look {
	e := newExamination(in)
	look := facts.Look{
		For:     shortestLook,
		Packets: packets(e.tests()),
		Connect: e.bypassingServices(),
	}
	if len(e.Host.Firewall.Legacy) > 0 { // legacy iptables would log every traced packet at each rule
		look.Packets = nil
	}
	for _, v := range e.Config.VRRP {
		for _, prefix := range v.Addresses {
			if name, ok := e.segmentOf(v, prefix.Addr()); ok {
				look.Ask = append(look.Ask, facts.Question{Interface: name, Address: prefix.Addr()})
				if own, found := e.ownQuestion(name, prefix.Addr()); found {
					look.Own = slicesx.Include(look.Own, own)
				}
			}
		}
		link, ok := e.Host.Link(v.Interface)
		usable := ok && link.Up && !link.Loopback
		if !usable {
			continue
		}
		look.Listen = slicesx.Include(look.Listen, v.Interface)
		needed := min(2*v.Interval, longestLook)
		look.For = max(look.For, needed)
	}
	return look
}

// The minimum and maximum time that the doctor listens to the network.
const (
	shortestLook = time.Second
	longestLook  = 5 * time.Second
)

// ownQuestion returns a probe for this host's own address on ifname, in the same IP family as vip. Any other host that
// answers it is an ARP proxy. found is false if there's no suitable address.
func (e *examination) ownQuestion(ifname string, vip netip.Addr) (q facts.Question, found bool) {
	own := e.ownAddress(ifname, vip)
	found = own.IsValid() && !slices.Contains(e.Config.VIPs(), own)
	return facts.Question{Interface: ifname, Address: own}, found
}

// segmentOf returns the interface on which to probe for addr, a VIP of v. That's an interface whose network contains
// the VIP or, on a node, the VIP's configured interface. It returns false if there's no such interface that's up and
// uses ARP.
func (e *examination) segmentOf(v config.VRRP, addr netip.Addr) (string, bool) {
	for _, a := range e.Host.Addresses {
		link, ok := e.Host.Link(a.Interface)
		inNetwork := a.Prefix.Contains(addr) && !a.Prefix.IsSingleIP()
		usable := ok && link.Up && answersARP(link)
		if usable && !link.Virtual && inNetwork {
			return a.Interface, true
		}
	}
	_, director := e.blockOf(addr)
	name := v.InterfaceOf(addr)
	link, ok := e.Host.Link(name)
	usable := ok && link.Up && answersARP(link)
	return name, director && usable
}

// answersOn reports whether this host answers ARP for a on the interface ifname. It does if the address is on ifname
// itself, or on a child interface with a virtual MAC address.
func (e *examination) answersOn(ifname string, a facts.Address) bool {
	if a.Interface == ifname {
		return true
	}
	child, childExists := e.Host.Link(a.Interface)
	parent, parentExists := e.Host.Link(ifname)
	related := childExists && parentExists && child.Parent == parent.Index
	return related && child.Virtual && child.Up
}

// segment adds the findings from the ARP probes and from the adverts that were heard.
func (e *examination) segment() {
	if e.Segment == nil {
		return
	}
	directory := NewDirectory(e.Input)
	for _, v := range e.Config.Routers() {
		for _, prefix := range v.Addresses {
			name, ok := e.segmentOf(v, prefix.Addr())
			question := facts.Question{Interface: name, Address: prefix.Addr()}
			if _, asked := e.Segment.Owners[question]; ok && asked {
				e.owners(v, name, prefix.Addr(), directory)
			}
		}
		e.adverts(v)
	}
	e.foreignAdverts()
}

// owners checks which hosts answered the probe for vip on ifname. It reports a VIP that no host, several hosts or a
// real server answers for, and a wrong entry in this host's neighbor table.
func (e *examination) owners(v config.VRRP, ifname string, vip netip.Addr, directory *Directory) {
	all := e.Segment.Owners[facts.Question{Interface: ifname, Address: vip}]
	// Another host that answers for this host's own address is an ARP proxy.
	own, _ := e.ownQuestion(ifname, vip)
	for _, proxy := range e.Segment.Owners[own] {
		fromProxy := func(a arp.Answer) bool { return slices.Equal(a.MAC, proxy.MAC) }
		if !proxy.Own && slices.ContainsFunc(all, fromProxy) {
			return // a proxy's answers don't show who has the VIP
		}
	}

	stations := slicesx.Filter(all, func(a arp.Answer) bool { return !a.Own })
	answersHere := func(a facts.Address) bool { return e.answersOn(ifname, a) }
	ownAnswerSeen := len(stations) < len(all)
	here := ownAnswerSeen || slices.ContainsFunc(e.Host.Has(vip), answersHere)
	var holders []string
	byRealServer := false
	if here {
		holders = append(holders, "this host")
	}
	for _, s := range stations {
		text := s.MAC.String()
		name := directory.Name(s.MAC)
		if name != "" {
			text += " (" + name + ")"
		}
		holders = append(holders, text)
		if e.onlyRealServers(directory.machines[s.MAC.String()]) {
			title := fmt.Sprintf("%s answers for %s", name, vip)
			evidence := fmt.Sprintf("on %s, %s answers for %s", ifname, text, vip)
			e.found("vip-answered-by-real-server", title, evidence, silenceRealServer)
			byRealServer = true
		}
	}

	switch {
	case len(holders) > 1:
		title := fmt.Sprintf("%d hosts have %s", len(holders), vip)
		evidence := "hosts on " + ifname + ": " + strings.Join(holders, " and ")
		remedy := e.duplicateRemedy(v)
		if byRealServer {
			remedy = silenceRealServer
		}
		onlyPresumed := here && !ownAnswerSeen && len(stations) == 1
		if onlyPresumed && e.setUpByHand() {
			evidence += unlessARPFiltered
		}
		e.found("duplicate-vip", title, evidence, remedy)
	case len(holders) == 0:
		title := fmt.Sprintf("no host has %s", vip)
		evidence := fmt.Sprintf("no host on %s answered for %s within %s", ifname, vip, e.Segment.Listened)
		remedy := "start haldir on the nodes; if it runs, its status there shows why no node is master"
		e.found("vip-unanswered", title, evidence, remedy)
	case !here:
		mac := e.Host.Neighbours[vip]
		if mac != nil && mac.String() != stations[0].MAC.String() {
			title := fmt.Sprintf("this host has the wrong MAC address for %s", vip)
			evidence := fmt.Sprintf("the neighbour table has %s, but %s answers", mac, holders[0])
			remedy := fmt.Sprintf("ip neigh del %s dev %s; "+
				"the usual causes are arp_announce on a real server and a lost announcement", vip, ifname)
			e.found("neighbour-wrong", title, evidence, remedy)
		}
	}
}

// onlyRealServers reports whether machines, the directory entries for one MAC address, describe a host that's only a
// real server. In a two-machine cluster, a real server is also a node, so it's allowed to answer for VIPs.
func (e *examination) onlyRealServers(machines []Machine) bool {
	hasOtherRole := func(m Machine) bool {
		advertises := slices.ContainsFunc(e.Segment.Adverts, func(a facts.Advert) bool { return a.Source == m.Address })
		return m.Role != RealServer || advertises
	}
	return len(machines) > 0 && !slices.ContainsFunc(machines, hasOtherRole)
}

// adverts checks the adverts that were heard with the VRID of v. It reports addresses, versions or intervals that
// differ from the config, and more than one master.
func (e *examination) adverts(v config.VRRP) {
	own := addressesOf(v)
	for _, a := range e.advertsWithIDOf(v) {
		evidence := fmt.Sprintf("heard on %s: %s, version %d, priority %d, every %s, addresses %s",
			a.Interface, a.Source, a.Version, a.Priority, a.Interval, anyOf(a.Addresses))
		switch {
		case !sameAddresses(own, a.Addresses):
			title := fmt.Sprintf("%s sends adverts of virtual router %d whose addresses differ from those of %s",
				a.Source, a.VRID, v.Name)
			evidence += "; the configuration has " + anyOf(own)
			remedy := "use another router_id for one of the two clusters, or the same configuration on both nodes"
			e.found("vrid-duplicate", title, evidence, remedy)
		case a.Version != v.Version || a.Interval != v.Interval:
			title := fmt.Sprintf("the adverts of %s for %s differ from this host's configuration", a.Source, v.Name)
			evidence += fmt.Sprintf("; the configuration has version %d, every %s", v.Version, v.Interval)
			remedy := "use the same version and interval on both nodes; " +
				"keepalived calls them vrrp_version and advert_int"
			e.found("vrrp-mismatch", title, evidence, remedy)
		}
	}
	if masters := e.masters(v); len(masters) > 1 {
		title := fmt.Sprintf("%s has %d masters", v.Name, len(masters))
		evidence := "within " + e.Segment.Listened.String() + " adverts came from " + strings.Join(masters, " and ")
		e.found("two-masters", title, evidence, e.duplicateRemedy(v))
	}
}

// advertsWithIDOf returns the adverts that were heard with the same interface, VRID and IP family as the virtual router
// v.
func (e *examination) advertsWithIDOf(v config.VRRP) []facts.Advert {
	ipv4 := addressesOf(v)[0].Is4()
	return slicesx.Filter(e.Segment.Adverts, func(a facts.Advert) bool {
		return a.Interface == v.Interface && a.VRID == v.RouterID && a.Source.Is4() == ipv4
	})
}

// masters returns the hosts that are known to be master of the virtual router v: "this host" if the daemon says so, and
// the source address of every matching advert that isn't a resignation.
func (e *examination) masters(v config.VRRP) (names []string) {
	if e.isMaster(v.Name) {
		names = append(names, "this host")
	}
	for _, a := range e.advertsWithIDOf(v) {
		resigns := a.Priority == 0
		if !resigns && sameAddresses(addressesOf(v), a.Addresses) {
			names = slicesx.Include(names, a.Source.String())
		}
	}
	return names
}

// addressesOf returns the addresses that the adverts of v should contain. A virtual router without addresses advertises
// the IPv4 dummy address (RFC 7600, section 4.8).
func addressesOf(v config.VRRP) []netip.Addr {
	if len(v.Addresses) == 0 {
		return []netip.Addr{netip.MustParseAddr("192.0.0.8")}
	}
	return slicesx.Map(v.Addresses, netip.Prefix.Addr)
}

// sameAddresses reports whether a and b contain the same addresses, in any order.
func sameAddresses(a, b []netip.Addr) bool {
	sorted := func(list []netip.Addr) []netip.Addr {
		return slices.SortedFunc(slices.Values(list), netip.Addr.Compare)
	}
	return slices.Equal(sorted(a), sorted(b))
}

// sendsForeignAdverts reports whether source was heard advertising the VRID id for different addresses than this node's
// virtual router with that VRID has.
func (e *examination) sendsForeignAdverts(source netip.Addr, id uint8) bool {
	for _, v := range e.routersByFamily() {
		if v.RouterID != id || v.Six() != source.Is6() {
			continue
		}
		for _, a := range e.Segment.Adverts {
			fromSource := a.Source == source && a.VRID == id
			if fromSource && !sameAddresses(addressesOf(v), a.Addresses) {
				return true
			}
		}
	}
	return false
}

// foreignAdverts adds a note about virtual routers that were heard on the network but aren't in the config.
func (e *examination) foreignAdverts() {
	var foreign []string
	for _, a := range e.Segment.Adverts {
		hasRouter := func(v config.VRRP) bool {
			return v.RouterID == a.VRID && v.Interface == a.Interface
		}
		if !slices.ContainsFunc(e.Config.VRRP, hasRouter) {
			router := fmt.Sprintf("virtual router %d of %s on %s", a.VRID, a.Source, a.Interface)
			foreign = slicesx.Include(foreign, router)
		}
	}
	if len(foreign) > 0 {
		title := fmt.Sprintf("other virtual routers in this segment: %d", len(foreign))
		evidence := "heard " + strings.Join(foreign, ", ")
		remedy := "none needed, unless one is the other node: then give both the same router_id"
		e.found("vrrp-foreign", title, evidence, remedy)
	}
}
