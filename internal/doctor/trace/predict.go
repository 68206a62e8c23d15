package trace

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Predict works out the path of the client's packet from the facts about this host. Only the master can predict the
// real server. On any other host, the Journey stops at the director, and the service is taken from the config.
func Predict(in Input) Journey {
	j := Journey{
		Client:   in.Client,
		Target:   in.Target,
		Protocol: in.Protocol.String(),
		Hops:     []Hop{},
	}
	p := predictor{Input: in, journey: &j}
	found := p.findDirector()
	if !found {
		return j
	}
	p.addArrival()
	live, ok := p.service()
	if !ok {
		return j
	}
	choice := choose(in, live)
	j.Choice = &choice
	i := slices.IndexFunc(choice.Candidates, func(c Candidate) bool {
		return c.Real == choice.Real
	})
	if !choice.Real.IsValid() {
		// We can't tell which server is chosen, so show the rest of the path with any available one.
		i = slices.IndexFunc(choice.Candidates, func(c Candidate) bool { return c.Out == "" })
		if i < 0 {
			j.Ends = choice.Why
			return j
		}
		p.example = "for example: " + choice.Candidates[i].Real.String()
	}
	if i < 0 {
		j.Ends = fmt.Sprintf("%s is no longer a real server of the service: "+
			"the kernel drops the packet, or ends the connection with expire_nodest_conn", choice.Real)
		return j
	}
	p.addForwarding(live.Dests[i].Dest) // the candidates are in the same order as Dests
	return j
}

// predictor holds Predict's state while it builds a Journey.
type predictor struct {
	Input
	journey *Journey
	mac     net.HardwareAddr // the director's MAC address
	ifname  string           // this host's interface on the VIP's segment
	// example is the note to put on the hop to the real server if that server is only an example. It's empty if we know
	// which server is chosen.
	example string
}

// addUnknown adds a formatted entry to Journey.Unknown, the list of what this host can't know.
func (p *predictor) addUnknown(format string, args ...any) {
	p.journey.Unknown = append(p.journey.Unknown, fmt.Sprintf(format, args...))
}

// findDirector records which host answers for the target's VIP: this one, or one that answered a probe. If there's
// none, it sets Journey.Ends and returns false.
func (p *predictor) findDirector() bool {
	vip := p.Target.Addr()
	for _, a := range p.Host.Has(vip) {
		link, ok := p.Host.Link(a.Interface)
		// A real server has the VIP too, but on an interface that doesn't answer ARP.
		if ok && !link.Loopback && !link.NoARP {
			p.journey.Director = "this host"
			p.journey.Here = true
			p.mac = link.MAC
			p.ifname = a.Interface
			return true
		}
	}
	segment := cmp.Or(p.Segment, &facts.Segment{})
	for q, answers := range segment.Owners {
		if q.Address != vip || len(answers) == 0 {
			continue
		}
		p.mac = answers[0].MAC
		p.ifname = q.Interface
		p.journey.Director = cmp.Or(p.Directory.Name(p.mac), p.mac.String(), "an unknown host")
		if len(answers) > 1 {
			p.addUnknown("which of %d hosts gets the packet: all of them answer for %s (see haldir arp %s)",
				len(answers), vip, vip)
		}
		return true
	}
	if len(segment.Unknown) > 0 {
		p.journey.Ends = fmt.Sprintf("this host could not find out which host has %s", vip)
		return false
	}
	protocol := "ARP"
	if vip.Is6() {
		protocol = "neighbour discovery"
	}
	p.journey.Ends = fmt.Sprintf("no host that this host can reach by %s has %s", protocol, vip)
	return false
}

// directorLabel returns the director's name for Hop.From and Hop.To. It always starts with "director".
func (p *predictor) directorLabel() string {
	if !p.journey.Here && p.Directory.IsDirector(p.mac) {
		return p.journey.Director
	}
	return "director " + p.journey.Director
}

// addArrival adds the first hop, which leads to the director from the client or from the last router on the way.
func (p *predictor) addArrival() {
	hop := Hop{
		From:           "client " + p.Client.Addr().String(),
		To:             p.directorLabel(),
		Source:         p.Client,
		Destination:    p.Target,
		DestinationMAC: p.mac.String(),
	}
	route := p.Host.Ways[p.Client.Addr()]
	switch {
	case p.onLink(p.ifname, p.Client.Addr()):
		hop.SourceMAC = p.Host.Neighbours[p.Client.Addr()].String()
	case route.Gateway.IsValid():
		hop.From = "router " + route.Gateway.String()
		hop.SourceMAC = p.Host.Neighbours[route.Gateway].String()
	default:
		hop.From = "the router between client and director"
	}
	p.journey.Hops = append(p.journey.Hops, hop)
}

// onLink reports whether addr is in one of the networks on this host's interface ifname.
func (p *predictor) onLink(ifname string, addr netip.Addr) bool {
	return slices.ContainsFunc(p.Host.Addresses, func(a facts.Address) bool {
		return a.Interface == ifname && a.Prefix.Contains(addr)
	})
}

// service records the service that matches the target in the journey. On the master, it looks in the kernel's IPVS
// table and returns the match, if any. On other hosts, it looks in the config and always returns false.
func (p *predictor) service() (ipvsctl.LiveService, bool) {
	named, configured := p.configured()
	if !p.journey.Here {
		if configured {
			p.journey.Service = &Service{
				Name:      named.Name,
				Match:     p.Protocol.String() + " " + p.Target.String(),
				Scheduler: named.Scheduler,
				From:      "the configuration",
			}
		}
		p.addUnknown("which real server is chosen: the kernel of %s decides; run haldir trace there",
			p.journey.Director)
		return ipvsctl.LiveService{}, false
	}
	live, ok := service(p.Input)
	if !ok {
		p.journey.Ends = fmt.Sprintf("IPVS has no service for %s %s, so the packet stays on this host",
			p.Protocol, p.Target)
		return live, false
	}
	p.journey.Service = &Service{
		Name:      named.Name,
		Match:     live.Key.String(),
		Scheduler: live.Scheduler,
		From:      "the kernel",
	}
	for _, s := range p.Host.Table {
		if s.Key.FWMark != 0 {
			p.addUnknown("whether netfilter marks the packet for %s, which would take precedence", s.Key)
		}
	}
	return live, true
}

// configured returns the service in the config that listens on the target's protocol, address and port.
func (p *predictor) configured() (config.Service, bool) {
	return slicesx.Find(p.configuredServices(), func(s config.Service) bool {
		return s.Protocol == p.Protocol.String() && slices.Contains(s.Listen, p.Target)
	})
}

// configuredServices returns the services in the config, or nil if this host has no config.
func (in Input) configuredServices() []config.Service {
	if in.Config == nil {
		return nil
	}
	return in.Config.Services
}

// ReplacedSource returns the address that source NAT substitutes for the client's, or the zero value if the target's
// service doesn't use source NAT.
func (in Input) ReplacedSource() netip.Addr {
	to := in.Target.Addr()
	port := in.Target.Port()
	for listen, s := range config.Listeners(in.configuredServices()) {
		for _, at := range s.RangesAt(listen) {
			hasAddress := at.From.Compare(to) <= 0 && to.Compare(at.To) <= 0
			hasPort := at.FromPort <= port && port <= at.ToPort
			matches := s.Protocol == in.Protocol.String() && hasAddress && hasPort
			if s.SNAT() && matches {
				return s.SourceFor(at.From)
			}
		}
	}
	return netip.Addr{}
}

// addForwarding adds the hop from the director to the real server d and the hops of the reply, and lists what that
// server needs. If the packet can't get there, it sets Journey.Ends.
func (p *predictor) addForwarding(d ipvsctl.Dest) {
	real := netip.AddrPortFrom(d.Key.Address, d.Key.Port)
	server := "real server " + real.Addr().String()
	route, ok := p.Host.Ways[d.Key.Address]
	onThisHost := ok && route.Local
	if d.Forward == ipvsctl.Local || onThisHost {
		p.journey.Reply = "this host answers itself"
		p.journey.Needs = []string{"a server that listens on " + p.Target.String()}
		return
	}
	if !ok {
		p.journey.Ends = "there is no route to " + server
		return
	}

	out, _ := p.Host.Link(route.Interface)
	hop := Hop{
		From:           p.directorLabel(),
		To:             server,
		SourceMAC:      out.MAC.String(),
		DestinationMAC: p.Host.Neighbours[real.Addr()].String(),
		Source:         p.Client,
		Destination:    p.Target,
		Note:           p.example,
	}
	if route.Gateway.IsValid() {
		hop.To = fmt.Sprintf("router %s on the way to %s", route.Gateway, server)
		hop.DestinationMAC = p.Host.Neighbours[route.Gateway].String()
	}

	switch d.Forward {
	case ipvsctl.DR:
		if route.Gateway.IsValid() {
			p.journey.Hops = append(p.journey.Hops, hop)
			p.journey.Ends = fmt.Sprintf("%s is behind router %s, which sends packets for %s back to the director",
				server, route.Gateway, p.Target.Addr())
			return
		}
		needs := directRoutingNeeds(p.Target.Addr())
		if named, ok := p.configured(); ok && named.Redirect {
			needs = []string{
				fmt.Sprintf("an nftables rule that redirects %s to the server's port, "+
					"because it does not have the address", p.Target),
			}
		}
		p.addDirectReply(server, hop, needs)
	case ipvsctl.TUN:
		hop.Outer = &Outer{Type: d.Tunnel.Type.String(), Source: route.Source, Destination: real.Addr()}
		p.addDirectReply(server, hop, tunnelNeeds(d, p.Target.Addr()))
	case ipvsctl.NAT:
		hop.Destination = real
		if source := p.ReplacedSource(); source.IsValid() {
			hop.Source = netip.AddrPortFrom(source, p.Client.Port())
			p.addNATHops(server, real, hop)
			p.journey.Needs = []string{"a server that listens on " + real.String(), "a route to " + source.String()}
			p.addUnknown("the source port at the real server: " +
				"the director keeps that of the client unless another connection has it")
			return
		}
		p.addNATHops(server, real, hop)
		serverOnLink := !route.Gateway.IsValid()
		clientOnSameLink := p.onLink(route.Interface, p.Client.Addr())
		if serverOnLink && clientOnSameLink {
			p.journey.Needs = append(p.journey.Needs,
				"no direct route to the client, which is in the same network, or the reply bypasses the director")
		}
	}
}

// directRoutingNeeds lists what has to be set up on a real server for it to accept DR packets for vip.
func directRoutingNeeds(vip netip.Addr) []string {
	held := fmt.Sprintf("%s/%d on lo, or its kernel drops the packet", vip, vip.BitLen())
	if vip.Is6() {
		return []string{held} // the kernel doesn't answer neighbor solicitations for an address on lo
	}
	return []string{held, "arp_ignore 1 and arp_announce 2, or it answers ARP for the address instead of the director"}
}

// tunnelNeeds lists what a real server needs to receive packets through a tunnel.
func tunnelNeeds(d ipvsctl.Dest, vip netip.Addr) []string {
	device, _ := netif.TunnelDevice(d.Tunnel.Type.String(), "", vip.Is6(), d.Key.Address.Is6())
	needs := []string{fmt.Sprintf("%s up, with %s/%d on it, to decapsulate the packet", device, vip, vip.BitLen())}
	if d.Tunnel.Type == ipvsctl.GUE {
		needs = append(needs, fmt.Sprintf("a socket that receives GUE on UDP port %d", d.Tunnel.Port))
	}
	if vip.Is4() {
		needs = append(needs, "rp_filter 0 or 2 on "+device+", because the reply leaves by another interface")
	}
	return needs
}

// addDirectReply adds hop, which leads to the real server, and then the reply, which with DR and TUN goes straight to
// the client. needs lists what the forwarding mode requires of the server.
func (p *predictor) addDirectReply(server string, hop Hop, needs []string) {
	arrival := p.journey.Hops[0]
	answer := Hop{
		From:           server,
		To:             arrival.From,
		SourceMAC:      hop.DestinationMAC,
		DestinationMAC: arrival.SourceMAC,
		Source:         p.Target,
		Destination:    p.Client,
		Assumed:        true,
	}
	if hop.Outer != nil {
		answer.SourceMAC = ""
		answer.DestinationMAC = ""
		answer.To = "its own next hop to the client"
	} else if !p.onLink(p.ifname, p.Client.Addr()) {
		answer.To = "its own router"
		answer.DestinationMAC = ""
	}
	p.journey.Hops = append(p.journey.Hops, hop, answer)
	p.journey.Needs = append(needs,
		"a server that listens on "+p.Target.String(),
		"a route to "+p.Client.Addr().String())
	p.journey.Reply = "directly from the real server to the client, with " + p.Target.String() +
		" as its source, bypassing the director"
}

// addNATHops adds hop, which leads to the real server, and then the two hops of the reply, which with NAT returns
// through the director.
func (p *predictor) addNATHops(server string, real netip.AddrPort, hop Hop) {
	arrival := p.journey.Hops[0]
	toDirector := Hop{
		From:           server,
		To:             hop.From,
		SourceMAC:      hop.DestinationMAC,
		DestinationMAC: hop.SourceMAC,
		Source:         real,
		Destination:    hop.Source,
		Assumed:        true,
	}
	toClient := Hop{
		From:           hop.From,
		To:             arrival.From,
		SourceMAC:      arrival.DestinationMAC,
		DestinationMAC: arrival.SourceMAC,
		Source:         p.Target,
		Destination:    p.Client,
		Assumed:        true,
	}
	p.journey.Hops = append(p.journey.Hops, hop, toDirector, toClient)
	p.journey.Needs = []string{
		fmt.Sprintf("a server that listens on %s", real),
		"a default route to the director's address in its network, or the reply bypasses the director",
		"accept_redirects 0, or it may learn a route that bypasses the director",
	}
	p.journey.Reply = "through the director, which changes its source to " + p.Target.String()
}
