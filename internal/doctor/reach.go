package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// reachKinds concern whether forwarded packets reach a server.
var reachKinds = []Kind{
	{
		"dr-across-router", Fault,
		"direct routing changes only the MAC address, " +
			"so the router in between sends the packet back to the director, which has the destination address",
	},
	{
		"port-mismatch", Fault,
		"DR and TUN do not change the port: the packet arrives for the service's port, on which no server listens",
	},
	{"no-listener", Fault, "the kernel refuses the clients' connections that the director sends here"},
	{"real-unreachable", Fault, "the director cannot send anything to this real server"},
}

func (p *examination) realServersInReach() {
	for _, s := range p.served {
		for _, real := range s.RemoteServers() {
			route, ok := p.Host.Ways[real.Address]
			switch {
			case !ok && p.Host.Ways != nil:
				evidence := "ip route get " + real.Address.String() + " finds no route"
				remedy := "add a route to it"
				p.found("real-unreachable", evidence, remedy,
					"there is no route to real server %s of %s", real.Address, s.Name)
			case ok && s.Forward == "dr" && route.Gateway.IsValid():
				evidence := fmt.Sprintf("the route to %s is via %s on %s", real.Address, route.Gateway, route.Interface)
				remedy := `put the real server into a segment of this director, or use forward = "tun"`
				p.found("dr-across-router", evidence, remedy,
					"real server %s of %s is behind a router, but the service forwards by dr", real.Address, s.Name)
			}
		}
	}
}

// portsInTable checks the kernel's table, which other programs can change too. haldir
// rejects a configuration with such ports.
func (p *examination) portsInTable() {
	for _, s := range p.Host.Table {
		if s.Key.FWMark != 0 || s.Key.Port == 0 {
			continue
		}
		for _, d := range s.Dests {
			keepsPort := d.Forward == ipvsctl.DR || d.Forward == ipvsctl.TUN
			if keepsPort && d.Key.Port != s.Key.Port {
				evidence := fmt.Sprintf("the IPVS table has %s with real server %s by %s", s.Key, d.Key, d.Forward)
				remedy := fmt.Sprintf("let the real server listen on port %d, or forward by nat", s.Key.Port)
				p.found("port-mismatch", evidence, remedy,
					"%s forwards to port %d of %s, but %s does not change the port",
					s.Key, d.Key.Port, d.Key.Address, d.Forward)
			}
		}
	}
}

// listening checks that this real server has a socket for each of its services.
func (p *examination) listening() {
	if p.Host.Listeners == nil {
		return
	}
	for _, d := range p.serverRoles {
		if d.service.Protocol != "tcp" && d.service.Protocol != "udp" {
			continue
		}
		for _, listen := range d.endpoints() {
			at := destination(d, listen)
			if at.Port() == 0 || p.listens(d.service.Protocol, at) {
				continue
			}
			if !p.firstTime("listener for "+d.service.Protocol, at) {
				continue
			}
			evidence := p.listenersAt(d.service.Protocol, at.Port())
			remedy := fmt.Sprintf("start the server, and let it listen on %s or on every address", at)
			p.found("no-listener", evidence, remedy,
				"nothing listens on %s %s for service %s", d.service.Protocol, at, d.service.Name)
		}
	}
}

// destination returns the address and port at which packets for a listener of the service
// arrive on this host.
func destination(d serverRole, listen netip.AddrPort) netip.AddrPort {
	if d.service.ServersHaveVIP() {
		return listen
	}
	return realPort(d.real, listen)
}

// realPort returns the address of a real server with its own port, or else with the port of the listener.
func realPort(real config.Real, listen netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(real.Address, cmp.Or(real.Port, listen.Port()))
}

// listens reports whether a socket of this host accepts packets for an address and port.
func (p *examination) listens(protocol string, at netip.AddrPort) bool {
	return slices.ContainsFunc(p.Host.Listeners, func(l facts.Listener) bool {
		if l.Protocol != protocol || l.At.Port() != at.Port() {
			return false
		}
		bound := l.At.Addr()
		coversFamily := bound.Is6() || at.Addr().Is4() // :: also accepts IPv4
		wildcard := bound.IsUnspecified() && coversFamily
		return wildcard || bound == at.Addr()
	})
}

// listenersAt describes the sockets that listen on a port, as evidence.
func (p *examination) listenersAt(protocol string, port uint16) string {
	at := slicesx.Filter(p.Host.Listeners, func(l facts.Listener) bool {
		return l.Protocol == protocol && l.At.Port() == port
	})
	if len(at) == 0 {
		return fmt.Sprintf("no %s socket listens on port %d", protocol, port)
	}
	addresses := join(at, " ", func(l facts.Listener) string { return l.At.Addr().String() })
	return fmt.Sprintf("sockets on %s port %d: %s", protocol, port, addresses)
}
