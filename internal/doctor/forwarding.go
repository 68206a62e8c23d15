package doctor

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// forwardingKinds lists the findings about IP forwarding and ICMP redirects.
var forwardingKinds = []Kind{
	{
		ID:          "forwarding-off",
		Severity:    Fault,
		Consequence: "the kernel drops the replies of NAT real servers, so clients get no answer",
	},
	{
		ID:       "forwarding-needless",
		Severity: Note,
		Consequence: "DR and TUN services do not need IP forwarding. While it is on, a director forwards every packet " +
			"that is sent to its MAC address, and a backup passes packets for virtual addresses on to the master",
	},
	{
		ID:          "ra-ignored",
		Severity:    Warning,
		Consequence: "this host has no default route for IPv6, because a host that forwards ignores Router Advertisements",
	},
	{
		ID:          "send-redirects",
		Severity:    Fault,
		Consequence: "real servers and clients learn a shorter route from the redirects, and bypass the director",
	},
	{
		ID:       "accept-redirects",
		Severity: Fault,
		Consequence: "after a redirect, the replies of NAT services bypass the director, " +
			"and clients get them from an address that they did not contact",
	},
}

// forwardingRules groups the checks on IP forwarding and ICMP redirects.
type forwardingRules struct{ *examination }

// routing checks that IPv4 forwarding is on if NAT services need it, and off otherwise.
func (e forwardingRules) routing() {
	global, ok := e.Host.Number("net/ipv4/ip_forward")
	if !ok || !e.active() {
		return
	}
	if !e.forwards(ipvsctl.NAT, forIPv4) {
		if global != 0 && len(e.served) > 0 {
			title := "this director routes IPv4, but no service needs that"
			evidence := fmt.Sprintf("net.ipv4.ip_forward = %d", global)
			remedy := stopRouting("net.ipv4.ip_forward")
			e.found("forwarding-needless", title, evidence, remedy)
		}
		return
	}
	for _, name := range e.replyInterfaces(forIPv4) {
		if own, ok := e.Host.Conf("ipv4", name, "forwarding"); ok && own == 0 {
			path := confName("ipv4", name, "forwarding")
			title := fmt.Sprintf("packets received on %s are not forwarded, but NAT services need that", name)
			evidence := path + " = 0"
			remedy := "sysctl -w " + path + "=1, or start haldir, which sets it at each start"
			e.found("forwarding-off", title, evidence, remedy)
		}
	}
}

// stopRouting returns the remedy that turns off the named forwarding parameter, with a warning for hosts that route
// other traffic.
func stopRouting(name string) string {
	return "none if this host routes for containers, virtual machines, a VPN or other hosts, which would be cut off; " +
		"otherwise: sysctl -w " + name + "=0" + keptBySysctlFile
}

// routing6 checks that IPv6 forwarding is on if NAT services need it, and off otherwise. It can be turned on globally
// or, since Linux 6.17, per interface with force_forwarding. The global parameter also makes the host ignore Router
// Advertisements, which is reported if it leaves the host without a default route.
func (e forwardingRules) routing6() {
	global, ok := e.Host.Conf("ipv6", "all", "forwarding")
	if !ok || !e.active() || !e.balances(forIPv6) {
		return
	}
	needed := e.forwards(ipvsctl.NAT, forIPv6)
	unforced := func(name string) bool {
		own, _ := e.Host.Conf("ipv6", name, "force_forwarding")
		return own == 0
	}
	replyInterfaces := e.replyInterfaces(forIPv6)
	allForced := len(replyInterfaces) > 0 && !slices.ContainsFunc(replyInterfaces, unforced)
	if global == 0 && allForced {
		return
	}

	path := "net.ipv6.conf.all.forwarding"
	switch {
	case needed && global == 0:
		title := "IPv6 packets are not forwarded, but NAT services need that"
		evidence := path + " = 0"
		remedy := "sysctl -w " + path + "=1, or start haldir, which sets it at each start"
		e.found("forwarding-off", title, evidence, remedy)
	case !needed && global != 0:
		title := "this director routes IPv6, but no service needs that"
		evidence := fmt.Sprintf("%s = %d", path, global)
		remedy := stopRouting(path)
		e.found("forwarding-needless", title, evidence, remedy)
	}

	hasDefaultRoute := slices.ContainsFunc(e.Host.Routes, func(r netif.Route) bool { return r.Gateway.Is6() })
	if global == 0 || hasDefaultRoute {
		return
	}
	for _, v := range e.routersByFamily() {
		accept, ok := e.Host.Conf("ipv6", v.Interface, "accept_ra")
		onlyWithoutForwarding := ok && accept == 1
		if onlyWithoutForwarding && v.Six() {
			path := confName("ipv6", v.Interface, "accept_ra")
			title := fmt.Sprintf("%s ignores Router Advertisements", v.Interface)
			evidence := fmt.Sprintf("%s = 1, net.ipv6.conf.all.forwarding = %d, and there is no default route for IPv6",
				path, global)
			remedy := "sysctl -w " + path + "=2" + keptBySysctlFile
			e.found("ra-ignored", title, evidence, remedy)
			return
		}
	}
}

// replyInterfaces returns the interfaces that receive the replies of NAT real servers: for IPv4 if ipv4 is set,
// otherwise for IPv6.
func (e forwardingRules) replyInterfaces(ipv4 bool) []string {
	var names []string
	for _, s := range e.served {
		for _, real := range s.RemoteServers() {
			route, ok := e.Host.Ways[real.Address]
			remote := ok && !route.Local
			if s.NAT() && remote && real.Address.Is4() == ipv4 {
				names = slicesx.Include(names, route.Interface)
			}
		}
	}
	return names
}

// sendRedirects reports the interfaces on which a node with services sends ICMP redirects.
func (e forwardingRules) sendRedirects() {
	if !e.active() || len(e.served) == 0 {
		return
	}
	for _, name := range e.interfaces() {
		all, ok := e.Host.Conf("ipv4", "all", "send_redirects")
		own, okOwn := e.Host.Conf("ipv4", name, "send_redirects")
		known := ok && okOwn
		// The kernel sends redirects if either value is set.
		sends := all != 0 || own != 0
		if !known || !sends {
			continue
		}
		ownPath := confName("ipv4", name, "send_redirects")
		title := fmt.Sprintf("this director sends redirects on %s", name)
		evidence := fmt.Sprintf("net.ipv4.conf.all.send_redirects = %d, %s = %d; either is enough", all, ownPath, own)
		remedy := fmt.Sprintf("sysctl -w net.ipv4.conf.all.send_redirects=0 %s=0", ownPath)
		e.found("send-redirects", title, evidence, remedy+keptByHaldir)
	}
}

// acceptRedirects reports a NAT real server that accepts ICMP redirects, which could lead its replies around the
// director.
func (e forwardingRules) acceptRedirects() {
	for _, d := range e.serverRoles {
		family := "ipv6"
		if d.real.Address.Is4() {
			family = "ipv4"
		}
		if d.service.Forward != forwarding.NAT || e.sourceReplaced(d) {
			continue
		}
		if !e.firstTime("redirects of "+family, d.ifname) {
			continue
		}
		all, ok := e.Host.Conf(family, "all", "accept_redirects")
		own, okOwn := e.Host.Conf(family, d.ifname, "accept_redirects")
		router, okRouter := e.Host.Conf(family, d.ifname, "forwarding")
		known := ok && okOwn && okRouter
		if !known || !accepts(family, all, own, router) {
			continue
		}
		allPath := confName(family, "all", "accept_redirects")
		ownPath := confName(family, d.ifname, "accept_redirects")
		title := fmt.Sprintf("this real server of NAT service %s accepts redirects on %s", d.service.Name, d.ifname)
		evidence := fmt.Sprintf("%s = %d, %s = %d", allPath, all, ownPath, own)
		remedy := e.setOnRealServer(fmt.Sprintf("%s=0 %s=0", allPath, ownPath))
		e.found("accept-redirects", title, evidence, remedy)
	}
}

// accepts reports whether the kernel accepts ICMP redirects on an interface. all and own are accept_redirects for "all"
// and for the interface, and router is the interface's forwarding parameter. For IPv4, a host accepts redirects if
// either value is set, and a router only if both are. For IPv6, only the interface's value counts, and a router accepts
// none.
func accepts(family string, all, own, router int) bool {
	switch {
	case family == "ipv6":
		return own != 0 && router == 0
	case router != 0:
		return all != 0 && own != 0
	}
	return all != 0 || own != 0
}
