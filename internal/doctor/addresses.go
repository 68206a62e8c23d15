package doctor

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// addressKinds lists the findings about VIPs and their interfaces on this host.
var addressKinds = []Kind{
	{"interface-down", Fault, "no adverts are sent or received on it, so this node cannot take over"},
	{
		"interface-is-port", Fault,
		"the packets that arrive on a port belong to its bridge or bond, " +
			"so this node hears no adverts and no clients there",
	},
	{"vip-mask", Fault, "the kernel treats the whole network as local, so this host cannot reach its neighbours"},
	{
		"vip-on-segment", Fault,
		"this host answers ARP for the address instead of the director, so clients bypass the director",
	},
	{
		"vip-missing", Fault,
		"the kernel drops the packets that the director forwards, " +
			"because this host does not have their destination address",
	},
	{"vip-left-behind", Fault, "two hosts have the address as soon as the other node takes over"},
	{"anycast-interface", Fault, "the routing daemon does not announce the addresses, so this node gets no clients"},
	{"anycast-stuck", Fault, "the routing daemon may announce the address even while this node cannot serve"},
	{"dad-failed", Fault, "the kernel neither answers for the address nor sends from it"},
	{
		"vip-foreign", Fault,
		"haldir never removes an address that another program added, so it stays here when the other node takes over",
	},
}

// A manually configured real server may work thanks to rules that the doctor doesn't read. These caveats are appended
// to the evidence of findings that would be wrong in that case.
const (
	unlessRedirected  = "; this is no fault if a firewall rule redirects the packets, which the doctor cannot see"
	unlessARPFiltered = "; this is no fault if a filter such as arptables hides the address here, " +
		"which the doctor cannot see"
)

// interfacesDown reports virtual routers whose interface is missing, is down or has no carrier.
func (e *examination) interfacesDown() {
	for _, v := range e.absent {
		title := fmt.Sprintf("virtual router %s is on %s, which does not exist", v.Name, v.Interface)
		evidence := "ip link does not show " + v.Interface
		remedy := "restore " + v.Interface + ", or set interface in the configuration to one that ip link shows"
		e.found("interface-down", title, evidence, remedy)
	}
	for _, v := range e.routers {
		link, _ := e.Host.Link(v.Interface)
		switch {
		case !link.Up:
			title := fmt.Sprintf("virtual router %s is on %s, which is down", v.Name, v.Interface)
			evidence := "ip link shows " + v.Interface + " without UP"
			remedy := "ip link set " + v.Interface + " up" + keptByNetwork
			e.found("interface-down", title, evidence, remedy)
		case !link.Carrier:
			title := fmt.Sprintf("virtual router %s is on %s, which has no carrier", v.Name, v.Interface)
			evidence := "ip link shows " + v.Interface + " with NO-CARRIER"
			remedy := "check the cable and the switch port"
			e.found("interface-down", title, evidence, remedy)
		}
	}
}

// ports reports interfaces in this node's [[vrrp]] blocks that belong to a bridge or bond. Belonging to a VRF is fine.
func (e *examination) ports() {
	for _, name := range e.interfaces() {
		link, _ := e.Host.Link(name)
		if link.Master == 0 {
			continue
		}
		master, exists := slicesx.Find(e.Host.Links, func(l netif.Link) bool {
			return l.Index == link.Master
		})
		if exists && master.Type != "vrf" {
			title := fmt.Sprintf("%s is a port of the %s %s", name, master.Type, master.Name)
			evidence := fmt.Sprintf("ip link shows %s with master %s", name, master.Name)
			remedy := fmt.Sprintf("write %s instead of %s in the configuration", master.Name, name)
			e.found("interface-is-port", title, evidence, remedy)
		}
	}
}

// duplicates reports VIPs and real server addresses on this host that failed duplicate address detection.
func (e *examination) duplicates() {
	for _, a := range e.Host.Addresses {
		addr := a.Prefix.Addr()
		_, virtual := e.blockOf(addr)
		real := slices.ContainsFunc(e.serverRoles, func(d serverRole) bool {
			return d.real.Address == addr
		})
		configured := virtual || e.hides(addr) || real
		if a.Refused && configured {
			title := fmt.Sprintf("another host had %s when it was added to %s", addr, a.Interface)
			evidence := fmt.Sprintf("ip address shows %s with the flag dadfailed", a.Address)
			remedy := fmt.Sprintf("find the other host with haldir arp %s and remove the address there; "+
				"then run ip address del %s dev %s and add it here again",
				addr, a.Prefix, a.Interface)
			e.found("dad-failed", title, evidence, remedy)
		}
	}
}

// realServerAddresses checks that this host has the VIPs that it needs as a DR or TUN real server, and that they're set
// up correctly.
func (e *examination) realServerAddresses() {
	for _, vip := range e.sortedHidden() {
		service := e.hidden[vip]
		owned := e.Host.Has(vip)
		_, director := e.blockOf(vip)
		missing := len(owned) == 0 && e.Host.Addresses != nil
		// If this host is also a running node, its VRRP state decides whether it has the VIP.
		roleDecides := director && e.Status != nil
		if missing && !roleDecides {
			title := fmt.Sprintf("%s is not on this host", vip)
			evidence := fmt.Sprintf("no interface has %s, and service %s forwards to this host by %s",
				vip, service.Name, service.Forward)
			remedy := e.applyRealServer()
			e.found("vip-missing", title, evidence+unlessRedirected, remedy)
		}
		for _, a := range owned {
			e.hiddenAddress(a)
		}
	}
}

// hiddenAddress reports a VIP on a real server that's on an interface that answers ARP, or that isn't a /32 or /128.
func (e *examination) hiddenAddress(a facts.Address) {
	link, ok := e.Host.Link(a.Interface)
	if !ok {
		return
	}
	evidence := "ip address shows " + a.Address.String()
	router, director := e.blockOf(a.Prefix.Addr())
	heldAsDirector := director && addedByHaldir(a) && e.answersOn(router.InterfaceOf(a.Prefix.Addr()), a)
	switch {
	case answersARP(link) && heldAsDirector:
	// This host also holds the VIP as a node, which is fine. directorAddresses checks the rest.
	case answersARP(link):
		title := fmt.Sprintf("%s is on %s, which answers ARP for it", a.Prefix.Addr(), a.Interface)
		remedy := e.removeForGood(a) + "; then haldir realserver apply"
		e.found("vip-on-segment", title, evidence+unlessARPFiltered, remedy+keptByUnit)
	case !a.Prefix.IsSingleIP():
		title := fmt.Sprintf("%s on %s must be a /%d", a.Prefix, a.Interface, a.Prefix.Addr().BitLen())
		remedy := fmt.Sprintf("%s; then haldir realserver apply, which sets /%d",
			e.removeForGood(a), a.Prefix.Addr().BitLen())
		e.found("vip-mask", title, evidence, remedy+keptByUnit)
	}
}

// sortedHidden returns the VIPs that this host needs as a DR or TUN real server, in order.
func (e *examination) sortedHidden() []netip.Addr {
	return slices.SortedFunc(maps.Keys(e.hidden), netip.Addr.Compare)
}

// presentHiddenIPv4 returns the IPv4 VIPs that this real server has on an interface without ARP, such as lo or a
// tunnel.
func (e *examination) presentHiddenIPv4() (all []facts.Address) {
	for _, vip := range e.sortedHidden() {
		if !vip.Is4() {
			continue
		}
		for _, a := range e.Host.Has(vip) {
			if link, ok := e.Host.Link(a.Interface); ok && !answersARP(link) {
				all = append(all, a)
			}
		}
	}
	return all
}

func (e *examination) directorAddresses() {
	for _, v := range e.routers {
		for _, prefix := range v.Addresses {
			for _, a := range e.Host.Has(prefix.Addr()) {
				e.directorAddress(a)
			}
		}
	}
}

// directorAddress reports a VIP on a node if no running haldir controls it, because another program added it or because
// it was left behind.
func (e *examination) directorAddress(a facts.Address) {
	link, ok := e.Host.Link(a.Interface)
	if !ok || !answersARP(link) {
		return // arpRules.hiding checks such an address
	}
	evidence := fmt.Sprintf("ip -d address shows %s, with %s", a.Address, describeTag(a))
	switch {
	case !addedByHaldir(a) && e.hides(a.Prefix.Addr()):
		// reported as vip-on-segment
	case !addedByHaldir(a):
		title := fmt.Sprintf("%s is on %s, but haldir did not add it", a.Prefix.Addr(), a.Interface)
		remedy := "if it is this host's own address, choose a different virtual one; otherwise " +
			"find what added it (the system's network configuration, keepalived, a script) and stop that; " +
			"then " + netif.HowToRemove(a.Address, e.Host.Addresses)
		if e.keepalivedInCharge() {
			remedy = replaceKeepalived
		}
		e.found("vip-foreign", title, evidence, remedy)
	case e.Status == nil:
		title := fmt.Sprintf("%s is left on %s from a haldir that no longer runs", a.Prefix.Addr(), a.Interface)
		evidence += "; the daemon does not answer"
		remedy := "start haldir, or run haldir cleanup to remove the address"
		e.found("vip-left-behind", title, evidence, remedy)
	}
}

// describeTag describes an address's protocol tag, which shows which program added it, for a finding's evidence.
func describeTag(a facts.Address) string {
	switch {
	case addedByHaldir(a):
		return "haldir's tag"
	case a.Proto == 0:
		return "no tag"
	}
	return fmt.Sprintf("the tag %#x, which is not haldir's", a.Proto)
}
