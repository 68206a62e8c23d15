package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// arpKinds concern how this host answers and sends ARP requests.
var arpKinds = []Kind{
	{
		ID:       "arp-ignore",
		Severity: Fault,
		Consequence: "this host answers ARP for the virtual address on another of its interfaces, " +
			"so some clients bypass the master",
	},
	{
		ID:          "arp-ignore-deaf",
		Severity:    Fault,
		Consequence: "neighbours cannot find this host",
	},
	{
		ID:       "arp-announce",
		Severity: Fault,
		Consequence: "before it replies to a client, this host sends an ARP request with the virtual address as sender, " +
			"and its neighbours then send packets for that address here",
	},
	{
		ID:       "arp-flux",
		Severity: Warning,
		Consequence: "clients may send to either interface, " +
			"and cannot reach the virtual address if that one fails, although this host stays master",
	},
	{
		ID:          "director-silent",
		Severity:    Fault,
		Consequence: "while this host is master, it does not answer ARP for the virtual address",
	},
}

// The values of arp_ignore, by the addresses for which an interface answers; see ip-sysctl.rst in the kernel.
const (
	answerOwn          = 1 // its own addresses
	answerOwnInNetwork = 2 // its own addresses, if the sender is in their network
	answerNotHostScope = 3 // all addresses but those of scope host
	answerNone         = 8
)

// announceOwn is the value of arp_announce with which an interface prefers its own addresses as sender.
const announceOwn = 2

// longestSegmentPrefix is the longest IPv4 prefix that is not a single host or a point-to-point link.
const longestSegmentPrefix = 30

// speaksARP reports whether an interface is up and uses ARP. Ports of a bridge or bond have no addresses of their own.
func speaksARP(link netif.Link) bool { return link.Up && answersARP(link) && link.Master == 0 }

// arpRules examine for which addresses this host answers ARP requests.
type arpRules struct{ *examination }

// hiding checks that this host does not reveal virtual addresses on lo, a tunnel or a dummy interface.
func (e arpRules) hiding() {
	ofRealServer := e.presentHiddenIPv4()
	copies := e.foreignCopies()
	for _, link := range e.Host.Links {
		hidden := slices.Concat(ofRealServer, copies[link.Name])
		if len(hidden) == 0 || !speaksARP(link) {
			continue
		}
		if ignore, ok := e.Host.Larger(link.Name, "arp_ignore"); ok {
			e.ignore(link, ignore, hidden)
		}
		announce, ok := e.Host.Larger(link.Name, "arp_announce")
		if ok && announce < announceOwn {
			title := fmt.Sprintf("arp_announce is %d on %s, so ARP requests can have %s as sender",
				announce, link.Name, hidden[0].Prefix.Addr())
			evidence := e.sysctlEvidence(link.Name, "arp_announce")
			remedy := e.sysctlRemedy(link.Name, "arp_announce", announceOwn)
			e.found("arp-announce", title, evidence+e.filterCaveat(), remedy)
		}
	}
}

// foreignCopies returns the virtual IPv4 addresses that another program, such as kube-proxy, has put on an interface
// of this director without ARP. The key is the interface on which only the master may answer for them.
func (e arpRules) foreignCopies() map[string][]facts.Address {
	copies := make(map[string][]facts.Address)
	isForeignCopy := func(a facts.Address) bool {
		link, known := e.Host.Link(a.Interface)
		return known && !answersARP(link) && !addedByHaldir(a)
	}
	for _, v := range e.routers {
		for _, vip := range slicesx.Filter(slicesx.Map(v.Addresses, netip.Prefix.Addr), netip.Addr.Is4) {
			ifname := v.InterfaceOf(vip)
			copies[ifname] = append(copies[ifname], slicesx.Filter(e.Host.Has(vip), isForeignCopy)...)
		}
	}
	return copies
}

// filterCaveat returns the end of the evidence that this host reveals an address.
func (e arpRules) filterCaveat() string {
	if e.setUpByHand() {
		return unlessARPFiltered
	}
	return ""
}

// ignore checks that the value of arp_ignore on an interface hides the given addresses, and does not turn ARP off.
func (e arpRules) ignore(link netif.Link, ignore int, hidden []facts.Address) {
	evidence := e.sysctlEvidence(link.Name, "arp_ignore")
	remedy := e.sysctlRemedy(link.Name, "arp_ignore", answerOwn)
	switch ignore {
	case answerNone:
		title := fmt.Sprintf("arp_ignore is 8 on %s, so it answers no ARP request", link.Name)
		e.found("arp-ignore-deaf", title, evidence, remedy)
	case answerOwn, answerOwnInNetwork: // both hide the addresses
	case answerNotHostScope:
		a, found := slicesx.Find(hidden, func(a facts.Address) bool { return a.Scope != "host" })
		if found {
			title := fmt.Sprintf(
				"arp_ignore is 3 on %s, which hides only addresses of scope host, but %s has another scope",
				link.Name, a.Prefix.Addr())
			evidence += fmt.Sprintf("; %s has scope %s", a.Address, a.Scope)
			e.found("arp-ignore", title, evidence+e.filterCaveat(), remedy)
		}
	default:
		title := fmt.Sprintf("arp_ignore is %d on %s, so it answers for %s on %s",
			ignore, link.Name, hidden[0].Prefix.Addr(), hidden[0].Interface)
		e.found("arp-ignore", title, evidence+e.filterCaveat(), remedy)
	}
}

// sysctlEvidence shows the values of a kernel parameter for "all" and for one interface. The kernel uses the larger
// one.
func (e *examination) sysctlEvidence(name, key string) string {
	return fmt.Sprintf("%s = %s, %s = %s; the larger applies",
		confName("ipv4", "all", key), e.Host.Sysctls["net/ipv4/conf/all/"+key],
		confName("ipv4", name, key), e.Host.Sysctls["net/ipv4/conf/"+name+"/"+key])
}

// sysctlRemedy returns the remedy that sets a kernel parameter for "all" and for one interface.
func (e arpRules) sysctlRemedy(name, key string, value int) string {
	settings := fmt.Sprintf("%s=%d %s=%d", confName("ipv4", "all", key), value, confName("ipv4", name, key), value)
	if len(e.hidden) == 0 { // only a director
		return "sysctl -w " + settings + keptBySysctlFile + "; for kube-proxy, set strictARP instead"
	}
	return e.setOnRealServer(settings)
}

// flux looks for ARP flux: two interfaces in the same segment that answer for each other's addresses.
func (e arpRules) flux() {
	first := map[netip.Prefix]string{} // the first interface in each network
	for _, a := range e.Host.Addresses {
		prefix := a.Prefix.Masked()
		link, ok := e.Host.Link(a.Interface)
		isSegment := prefix.Addr().Is4() && prefix.Bits() <= longestSegmentPrefix
		if !ok || !speaksARP(link) || !isSegment {
			continue
		}
		if first[prefix] == "" {
			first[prefix] = a.Interface
		}
		other := first[prefix]
		if other == a.Interface {
			continue
		}
		if e.answersOwnOnly(other) && e.answersOwnOnly(a.Interface) {
			continue
		}
		title := fmt.Sprintf("%s and %s are in the same segment, and each answers ARP for the other",
			other, a.Interface)
		evidence := fmt.Sprintf("both have an address in %s; %s; %s",
			prefix, e.sysctlEvidence(other, "arp_ignore"), e.sysctlEvidence(a.Interface, "arp_filter"))
		remedy := fmt.Sprintf("use a bond, or sysctl -w %s=1 %s=1 %s=2 %s=2",
			confName("ipv4", other, "arp_ignore"), confName("ipv4", a.Interface, "arp_ignore"),
			confName("ipv4", other, "arp_announce"), confName("ipv4", a.Interface, "arp_announce"))
		e.found("arp-flux", title, evidence, remedy+keptBySysctlFile)
		return
	}
}

// answersOwnOnly reports whether an interface answers ARP only for its own addresses.
func (e arpRules) answersOwnOnly(name string) bool {
	ignore, ok := e.Host.Larger(name, "arp_ignore")
	filter, okFilter := e.Host.Larger(name, "arp_filter")
	if !ok || !okFilter {
		return true // unknown facts lead to no finding
	}
	return ignore > 0 || filter > 0
}

// directorARP checks that a master answers ARP for its addresses. It checks one address
// on each interface.
func (e arpRules) directorARP() {
	for _, v := range e.routers {
		for _, vip := range v.Addresses {
			name := v.InterfaceOf(vip.Addr())
			if e.firstTime("ARP of "+v.Name, name) {
				e.answersFor(vip, name)
			}
		}
	}
}

// routedTypes are the types of interfaces that have no ARP by nature. Clients reach their addresses by routes.
var routedTypes = []string{
	"dummy", "tuntap", "tun", "wireguard",
	"ipip", "sit", "gre", "ip6gre", "ip6tnl", "vti", "xfrm", "vrf",
}

// answersFor reports an interface that would not answer ARP for its virtual address.
func (e arpRules) answersFor(vip netip.Prefix, ifname string) {
	link, ok := e.Host.Link(ifname)
	if !ok {
		return
	}
	if link.NoARP && slices.Contains(routedTypes, link.Type) {
		return
	}
	if link.NoARP {
		title := fmt.Sprintf("ARP is off on %s, which has %s while this host is master", ifname, vip.Addr())
		evidence := "ip link shows NOARP on " + ifname
		remedy := "ip link set " + ifname + " arp on" + keptByNetwork
		e.found("director-silent", title, evidence, remedy)
		return
	}
	ignore, ok := e.Host.Larger(ifname, "arp_ignore")
	single := vip.Addr().Is4() && vip.Bits() == 32
	silent := ignore == answerNone || (ignore == answerOwnInNetwork && single)
	if ok && silent {
		title := fmt.Sprintf("arp_ignore is %d on %s, so it does not answer for %s", ignore, ifname, vip)
		evidence := e.sysctlEvidence(ifname, "arp_ignore")
		remedy := fmt.Sprintf("sysctl -w net.ipv4.conf.all.arp_ignore=0 %s=1", confName("ipv4", ifname, "arp_ignore"))
		e.found("director-silent", title, evidence, remedy+keptBySysctlFile)
	}
}
