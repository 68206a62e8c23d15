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

// addressKinds concern the virtual addresses on this host.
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

func (p *examination) interfacesDown() {
	for _, v := range p.absent {
		p.found("interface-down", "ip link does not show "+v.Interface,
			"restore "+v.Interface+", or set interface in the configuration to one that ip link shows",
			"virtual router %s is on %s, which does not exist", v.Name, v.Interface)
	}
	for _, v := range p.routers {
		link, _ := p.Host.Link(v.Interface)
		switch {
		case !link.Up:
			p.found("interface-down", "ip link shows "+v.Interface+" without UP", "ip link set "+v.Interface+" up",
				"virtual router %s is on %s, which is down", v.Name, v.Interface)
		case !link.Carrier:
			p.found("interface-down", "ip link shows "+v.Interface+" with NO-CARRIER", "check the cable and the switch port",
				"virtual router %s is on %s, which has no carrier", v.Name, v.Interface)
		}
	}
}

// ports reports interfaces of virtual addresses that are a port of a bridge or bond. A member of a VRF is no port.
func (p *examination) ports() {
	for _, name := range p.interfaces() {
		link, _ := p.Host.Link(name)
		if link.Master == 0 {
			continue
		}
		above, exists := slicesx.Find(p.Host.Links, func(l netif.Link) bool { return l.Index == link.Master })
		if exists && above.Type != "vrf" {
			p.found("interface-is-port", fmt.Sprintf("ip link shows %s with master %s", name, above.Name),
				fmt.Sprintf("write %s instead of %s in the configuration", above.Name, name),
				"%s is a port of the %s %s", name, above.Type, above.Name)
		}
	}
}

// duplicates reports addresses that failed duplicate address detection.
func (p *examination) duplicates() {
	for _, a := range p.Host.Addresses {
		addr := a.Prefix.Addr()
		_, virtual := p.directs(addr)
		real := slices.ContainsFunc(p.duties, func(d duty) bool { return d.real.Address == addr })
		configured := virtual || p.hides(addr) || real
		if a.Refused && configured {
			p.found("dad-failed", fmt.Sprintf("ip address shows %s with the flag dadfailed", a.Address),
				fmt.Sprintf("find the other host with haldir arp %s and remove the address there; "+
					"then run ip address del %s dev %s and add it here again",
					addr, a.Prefix, a.Interface),
				"another host had %s when it was added to %s", addr, a.Interface)
		}
	}
}

func (p *examination) realServerAddresses() {
	for _, vip := range p.sortedHidden() {
		service := p.hidden[vip]
		owned := p.Host.Has(vip)
		_, director := p.directs(vip)
		missing := len(owned) == 0 && p.Host.Addresses != nil
		// On a running director, the VRRP role decides whether the host has the address.
		roleDecides := director && p.Status != nil
		if missing && !roleDecides {
			p.found("vip-missing",
				fmt.Sprintf("no interface has %s, and service %s forwards to this host by %s",
					vip, service.Name, service.Forward),
				"haldir realserver apply",
				"%s is not on this host", vip)
		}
		for _, a := range owned {
			p.hiddenAddress(a)
		}
	}
}

func (p *examination) hiddenAddress(a facts.Address) {
	link, ok := p.Host.Link(a.Interface)
	if !ok {
		return
	}
	evidence := "ip address shows " + a.Address.String()
	router, director := p.directs(a.Prefix.Addr())
	heldAsDirector := director && addedByHaldir(a) && p.answersOn(router.Interface, a)
	switch {
	case answers(link) && heldAsDirector:
		// This is right for a director. directorAddresses checks the rest.
	case answers(link):
		p.found("vip-on-segment", evidence,
			fmt.Sprintf("ip address del %s dev %s, and remove it from the system's network configuration; "+
				"then haldir realserver apply",
				a.Prefix, a.Interface),
			"%s is on %s, which answers ARP for it", a.Prefix.Addr(), a.Interface)
	case a.Prefix.Bits() < a.Prefix.Addr().BitLen():
		p.found("vip-mask", evidence,
			fmt.Sprintf("ip address del %s dev %s; then haldir realserver apply, which sets /%d",
				a.Prefix, a.Interface, a.Prefix.Addr().BitLen()),
			"%s on %s must be a /%d", a.Prefix, a.Interface, a.Prefix.Addr().BitLen())
	}
}

func (p *examination) sortedHidden() []netip.Addr {
	return slices.SortedFunc(maps.Keys(p.hidden), netip.Addr.Compare)
}

// concealed returns the hidden IPv4 addresses that this host has on lo or a tunnel.
func (p *examination) concealed() (all []facts.Address) {
	for _, vip := range p.sortedHidden() {
		if !vip.Is4() {
			continue
		}
		for _, a := range p.Host.Has(vip) {
			if link, ok := p.Host.Link(a.Interface); ok && !answers(link) {
				all = append(all, a)
			}
		}
	}
	return all
}

func (p *examination) directorAddresses() {
	for _, v := range p.routers {
		for _, prefix := range v.Addresses {
			for _, a := range p.Host.Has(prefix.Addr()) {
				p.directorAddress(a)
			}
		}
	}
}

func (p *examination) directorAddress(a facts.Address) {
	link, ok := p.Host.Link(a.Interface)
	if !ok || !answers(link) {
		return // on lo or a tunnel, where a real server has it
	}
	evidence := fmt.Sprintf("ip -d address shows %s, with %s", a.Address, tag(a))
	switch {
	case !addedByHaldir(a) && p.hides(a.Prefix.Addr()):
		// reported as vip-on-segment
	case !addedByHaldir(a):
		p.found("vip-foreign", evidence,
			fmt.Sprintf("find what added it (the system's network configuration, "+
				"keepalived, a script) and stop that; then ip address del %s dev %s",
				a.Prefix, a.Interface),
			"%s is on %s, but haldir did not add it", a.Prefix.Addr(), a.Interface)
	case p.Status == nil:
		p.found("vip-left-behind", evidence+"; the daemon does not answer",
			"start haldir, or run haldir cleanup to remove the address",
			"%s is left on %s from a haldir that no longer runs", a.Prefix.Addr(), a.Interface)
	}
}

// tag describes the tag in the kernel that shows which program added an address.
func tag(a facts.Address) string {
	switch {
	case addedByHaldir(a):
		return "haldir's tag"
	case a.Proto == 0:
		return "no tag"
	}
	return fmt.Sprintf("the tag %#x, which is not haldir's", a.Proto)
}
