package setup

import (
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// firewallCommands returns the commands that open everything the pair needs. They include what's already open on this
// host, because they're also for the other node. The function closing returns the chains that close a path.
func (p *Plan) firewallCommands(cfg *config.Config, closing func(firewall.Path) []firewall.Blocker) (all []string) {
	open := func(ifname string, ipv6 bool, matches ...firewall.Match) {
		path := firewall.Path{Interface: ifname, IPv6: ipv6}
		for _, b := range closing(path) {
			for _, m := range matches {
				all = slicesx.Include(all, b.Command(path, m).String())
			}
		}
	}
	ipv6 := p.VIP.Addr().Is6()
	open(p.VIP.Interface, ipv6, firewall.Adverts)
	for _, a := range p.addresses() {
		open(a.Interface, ipv6, firewall.Messages()...)
	}
	if sync := cfg.Sync; sync != nil {
		open(sync.Interface, sync.Group.Is6(), firewall.ToPort("udp", sync.Port))
	}
	for _, port := range p.Ports {
		open(p.VIP.Interface, ipv6, firewall.ToPort("tcp", port))
		if port == dnsPort && !p.balances() {
			open(p.VIP.Interface, ipv6, firewall.ToPort("udp", port))
		}
	}

	if p.nodesServe() { // for the other node's health checks, and for what it forwards with snat
		for _, port := range p.realPorts() {
			open(p.OwnInterface, p.Own.Is6(), firewall.ToPort("tcp", port))
		}
	}

	if p.Forward != forwarding.NAT {
		return all
	}
	// After a takeover, a reply may be the first packet of its connection that the firewall sees.
	for _, b := range closing(firewall.Path{Interface: p.Gateway.Interface, IPv6: ipv6, Forward: true}) {
		for _, port := range p.realPorts() {
			replies := firewall.Replies{In: p.Gateway.Interface, Out: p.VIP.Interface, From: p.Gateway.Network, Port: port}
			all = slicesx.Include(all, b.AcceptReplies(replies).String())
		}
	}
	return all
}

// realPorts returns the ports on which the real servers serve.
func (p *Plan) realPorts() (ports []uint16) {
	for _, server := range p.Real {
		if server.Port() == 0 {
			ports = slicesx.Include(ports, p.Ports...)
		} else {
			ports = slicesx.Include(ports, server.Port())
		}
	}
	return ports
}
