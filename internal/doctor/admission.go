package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// admission is what the firewall of this host does with the requests of clients for one address and port.
type admission struct {
	state ClientPortState
	// what names the dropped requests if the state is Closed, and says why the test has no result if it is Doubtful.
	what             string
	evidence, remedy string // only if it is Closed
}

// admissionOf returns the result of the firewall's test for a request. Only a packet that has passed, or a host without
// a firewall, shows that a port is open.
func (e *examination) admissionOf(r request) admission {
	doubt := func(why string) admission { return admission{state: Doubtful, what: why} }
	o, traced := e.outcomes().opening[r]
	switch {
	case len(e.Host.Firewall.Legacy) > 0:
		return doubt("the old iptables does not report its decisions")
	case e.Host.Firewall.Unread:
		return doubt("the rules of the firewall cannot be read")
	case len(e.Host.Firewall.NFT) == 0, traced && o.passes():
		return admission{state: Open}
	case traced && o.stops():
		by, _ := o.packetTrace.Dropped()
		return admission{state: Closed, what: o.what, evidence: by.String(), remedy: o.acceptCommand()}
	case traced && o.entrance.standsIn():
		return doubt(o.entrance.whyStandIn())
	case traced && o.dropped():
		return doubt(fmt.Sprintf("the firewall accepts port %d only for certain addresses", r.to.Port()))
	case traced && o.packetTrace.TranslatedTo.IsValid():
		return doubt(fmt.Sprintf("the test of the firewall does not cover a published port, "+
			"and NAT passes port %d on to %v", r.to.Port(), o.packetTrace.TranslatedTo))
	case e.Segment != nil && e.Segment.Untraced != "":
		return doubt("the firewall cannot be tested: " + e.Segment.Untraced)
	}
	return doubt("no test packet has passed the firewall")
}

// isAdmitted returns a function that reports whether the firewall leaves a request's port in one of these states.
func (e *examination) isAdmitted(states ...ClientPortState) func(request) bool {
	return func(r request) bool { return slices.Contains(states, e.admissionOf(r).state) }
}

// Ports is what the firewall of this host does with the requests for a block, or would do if this host were master.
// Package eligibility decides which of these ports are for clients.
type Ports struct {
	// Open and Closed list ports in the form "80/tcp". A port whose test has no result is in neither.
	Open, Closed []string
	// Used lists the ports at which this host has lately had connections to a virtual address. Inspect leaves it empty.
	Used []string
	// Incomplete is set if the test of any port has no result.
	Incomplete bool
	// Doubt says why the test of a service has no result. It is empty if all have one.
	Doubt string
	// MayNeedConntrack is set if a NAT service's replies couldn't be tested while net.ipv4.vs.conntrack isn't known to be
	// on. haldir then leaves that parameter alone, although the firewall may need it.
	MayNeedConntrack bool
}

// maxPorts limits the lists of Ports, which the nodes send each other.
const maxPorts = 16

// PortName returns a port in the form of Ports.
func PortName(port uint16, protocol string) string { return fmt.Sprintf("%d/%s", port, protocol) }

// AllClosed reports whether the firewall is known to leave clients no port.
func (p Ports) AllClosed() bool { return len(p.Closed) > 0 && len(p.Open) == 0 && !p.Incomplete }

// AddUsed adds a port to Used, unless that list is full.
func (p *Ports) AddUsed(port string) {
	if len(p.Used) < maxPorts {
		p.Used = slicesx.Include(p.Used, port)
	}
}

// add records the state of a request's port. The port is closed if it is closed at any address.
func (p *Ports) add(r request, state ClientPortState) {
	if state == Doubtful {
		p.Incomplete = true
		return
	}
	port := PortName(r.to.Port(), r.protocol)
	if state == Closed && len(p.Closed) < maxPorts {
		p.Closed = slicesx.Include(p.Closed, port)
		p.Open = slices.DeleteFunc(p.Open, func(open string) bool { return open == port })
	}
	if state == Open && len(p.Open) < maxPorts && !slices.Contains(p.Closed, port) {
		p.Open = slicesx.Include(p.Open, port)
	}
}

// portsByBlock returns the Ports of the blocks that have tracked servers or services, by their names.
func (e *examination) portsByBlock() map[string]Ports {
	all := make(map[string]Ports)
	for _, v := range e.blocks() {
		for _, s := range trackedServers(e.Config, v) {
			p := all[v.Name]
			tracked, others := e.listenedRequests(v, s)
			for _, r := range e.decisive(slices.Concat(tracked, others)) {
				p.add(r, e.admissionOf(r).state)
			}
			all[v.Name] = p
		}
	}
	obstacles := e.outcomes().obstacles()
	for _, s := range e.Config.Services { // e.served needs the interfaces, which are read only with a firewall
		all[s.VRRP] = e.addServicePorts(all[s.VRRP], s, obstacles)
	}
	return all
}

// decisive returns the requests that decide whether a port is open. A server that listens on all addresses also listens
// on a gateway address in also, whose interface often has the port closed on purpose. Such an address therefore counts
// only for a port that has no other.
func (e *examination) decisive(all []request) []request {
	main := slicesx.Filter(all, func(r request) bool { return !e.isSideAddress(r.to.Addr()) })
	return slicesx.Filter(all, func(r request) bool {
		samePort := func(other request) bool { return other.to.Port() == r.to.Port() }
		return slices.Contains(main, r) || !slices.ContainsFunc(main, samePort)
	})
}

// isSideAddress reports whether a VIP is in also, and its clients arrive on another interface than the block's own.
func (e *examination) isSideAddress(vip netip.Addr) bool {
	v, _ := e.blockOf(vip)
	inAlso := slices.ContainsFunc(v.Also, func(a config.ExtraAddress) bool { return a.Prefix.Addr() == vip })
	return inAlso && e.frontOf(v, vip) != v.Interface
}

// Listening has the endpoints at which the servers of a block listen.
type Listening struct {
	All []netip.AddrPort
	// Tracked has those that a tracker checks beside a website, unless it asks by HTTP. Nothing but a client tells them
	// from a port for health checks.
	Tracked []netip.AddrPort
}

// listeningByBlock returns the value of Inspection.Listening.
func (e *examination) listeningByBlock() map[string]Listening {
	byBlock := make(map[string]Listening)
	for _, v := range e.blocks() {
		for _, s := range trackedServers(e.Config, v) {
			tracked, others := e.listenedRequests(v, s)
			if s.protocol != "tcp" || len(others) == 0 {
				continue
			}
			l := byBlock[v.Name]
			l.All = e.includeHeld(l.All, slices.Concat(tracked, others))
			if !s.asksHTTP && slices.ContainsFunc(others, request.isForWeb) {
				l.Tracked = e.includeHeld(l.Tracked, tracked)
			}
			byBlock[v.Name] = l
		}
	}
	return byBlock
}

func (r request) isForWeb() bool { return slices.Contains(webPorts, r.to.Port()) }

// includeHeld adds the destinations of some requests to a list, if this host has their addresses.
func (e *examination) includeHeld(list []netip.AddrPort, requests []request) []netip.AddrPort {
	for _, r := range requests {
		if e.hasAddress(r.to.Addr()) {
			list = slicesx.Include(list, r.to)
		}
	}
	return list
}

// addServicePorts adds the ports of a service. One is closed if the firewall stops any part of its connections.
func (e *examination) addServicePorts(p Ports, s config.Service, obstacles map[request]Obstacle) Ports {
	for _, listen := range s.Endpoints() {
		r := request{protocol: s.Protocol, to: listen}
		a := e.admissionOf(r)
		if obstacle, found := obstacles[r]; found && !obstacle.OnlyEnds {
			a.state = Closed
		}
		if a.state == Doubtful && p.Doubt == "" {
			p.Doubt = a.what
		}
		if e.repliesUntested(s, r) && !e.tracksIPVS() {
			p.MayNeedConntrack = true
		}
		p.add(r, a.state)
	}
	return p
}
