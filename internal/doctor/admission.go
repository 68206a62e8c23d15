package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// admission is the firewall test's result for client requests to one VIP and port.
type admission struct {
	state ClientPortState
	// what describes the dropped requests if the state is Closed, or says why the test was inconclusive if it's
	// Doubtful.
	what             string
	evidence, remedy string // the dropping rule and the command that opens the port; only set if Closed
}

// admissionOf returns whether this host's firewall lets a client's first packet through. A port only counts as Open if
// a test packet passed or the host has no firewall.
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
		return admission{state: Closed, what: o.what, evidence: by.String(), remedy: o.acceptCommand().String()}
	case traced && o.entrance.standsIn() && o.dropped():
		return doubt("a test packet was dropped, but " + o.entrance.whyStandIn())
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

// isAdmitted returns a predicate that reports whether the firewall test's result for a request is one of states.
func (e *examination) isAdmitted(states ...ClientPortState) func(request) bool {
	return func(r request) bool { return slices.Contains(states, e.admissionOf(r).state) }
}

// Ports lists which of a block's ports this host's firewall leaves open or closes, or would if this node were master.
// Package eligibility decides which of these ports matter to clients.
type Ports struct {
	// Open and Closed list ports in the form "80/tcp". A port whose test was inconclusive is in neither list.
	Open, Closed []string
	// Used lists the ports on which this host has recently had connections to a VIP. Inspect leaves it empty, and the
	// daemon fills it in with AddUsed.
	Used []string
	// Reached lists those of Listening.Alternatives that have had a client, on any node. The daemon fills it in too.
	Reached []string
	// Needed lists the ports in Input.Needed that have a listener here, and Missing those that have neither that nor a
	// redirect. Needed also has the web ports that are redirected to a tracked server.
	Needed, Missing []string
	// Hung lists the ports whose server has stopped accepting connections. The daemon fills it in.
	Hung []string
	// Incomplete is set if the firewall test was inconclusive for any port.
	Incomplete bool
	// Doubt says why the firewall test was inconclusive for one of the block's services. It's empty if every service
	// has a result.
	Doubt string
	// MayNeedConntrack is set if a NAT service's replies couldn't be tested while net.ipv4.vs.conntrack isn't known to
	// be on. haldir then leaves that parameter alone, although the firewall may need it.
	MayNeedConntrack bool
}

// maxPorts caps the length of each list in Ports, because the nodes send these lists to each other.
const maxPorts = 16

// PortName formats a port the way Ports lists it, such as "80/tcp".
func PortName(port uint16, protocol string) string { return fmt.Sprintf("%d/%s", port, protocol) }

// AllClosed reports whether the firewall is known to close every tested port, and there's at least one.
func (p Ports) AllClosed() bool { return len(p.Closed) > 0 && len(p.Open) == 0 && !p.Incomplete }

// AddUsed adds a port to Used, unless that list is full.
func (p *Ports) AddUsed(port string) {
	if len(p.Used) < maxPorts {
		p.Used = slicesx.Include(p.Used, port)
	}
}

// AddNeeded adds a port to Needed, unless that list is full.
func (p *Ports) AddNeeded(port string) {
	if len(p.Needed) < maxPorts {
		p.Needed = slicesx.Include(p.Needed, port)
	}
}

// AddReached adds a VIP and port to Reached, unless that list is full.
func (p *Ports) AddReached(at netip.AddrPort) {
	const maxReached = 4 // these are longer than ports
	if len(p.Reached) < maxReached {
		p.Reached = slicesx.Include(p.Reached, at.String())
	}
}

// add records the firewall test's result for r's port. A port counts as closed if it's closed on any VIP.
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

// portsByBlock returns the open and closed ports of each block that has tracked servers or services, keyed by block
// name.
func (e *examination) portsByBlock() map[string]Ports {
	all := make(map[string]Ports)
	for _, v := range e.blocks() {
		for _, s := range trackedServers(e.Config, v) {
			p := all[v.Name]
			tracked, others := e.listenedRequests(v, s)
			for _, r := range e.compared(slices.Concat(tracked, others, e.redirectedRequests(v, s))) {
				p.add(r, e.admissionOf(r).state)
			}
			p.Needed = slicesx.Include(p.Needed, e.neededRedirects(v, s)...)
			all[v.Name] = p
		}
		if p, tracks := all[v.Name]; tracks {
			e.addNeededPorts(&p, v)
			all[v.Name] = p
		}
	}
	obstacles := e.outcomes().obstacles()
	// We can't use e.served here: it depends on the interfaces, which the daemon may skip reading if there's no
	// firewall.
	for _, s := range e.Config.Services {
		all[s.VRRP] = e.addServicePorts(all[s.VRRP], s, obstacles)
	}
	return all
}

// addNeededPorts sorts the ports that clients use into p.Needed and p.Missing. It leaves them out while a tracked
// server doesn't listen at all, which is for its tracker to report, and on a backup that may start listening later.
func (e *examination) addNeededPorts(p *Ports, v config.VRRP) {
	needed := e.Needed[v.Name]
	isDown := func(s trackedServer) bool { return !e.listens(s.protocol, s.at) }
	compares := len(needed) > 0 && len(TrackedPorts(e.Config, v)) > 0
	if !compares || slices.ContainsFunc(trackedServers(e.Config, v), isDown) {
		return
	}
	vips := e.clientAddresses(v)
	listening := make(map[string]bool)
	for _, l := range e.Host.Listeners {
		if slices.ContainsFunc(vips, l.Accepts) {
			listening[PortName(l.At.Port(), l.Protocol)] = true
		}
	}
	mayStartLater := e.Config.MayStartServers(v) && !slices.ContainsFunc(vips, e.hasAddress)
	for _, port := range needed[:min(len(needed), maxPorts)] {
		switch {
		case listening[port]:
			p.AddNeeded(port)
		case !mayStartLater && !e.mayRedirect(v, port):
			p.Missing = append(p.Missing, port)
		}
	}
}

// decisive returns the requests that count when we decide whether a port is open. It leaves out requests to an "also"
// VIP on another interface, typically a gateway address, unless the port has no other VIP. A server that listens on all
// addresses listens there too, but that interface often has the port closed on purpose.
func (e *examination) decisive(all []request) []request {
	return preferVIPs(all, func(vip netip.Addr) bool { return !e.isSideAddress(vip) })
}

// compared returns the decisive requests whose results the nodes compare. A backup may not be able to test a VIP on an
// interface without a network of its own, so such a VIP only counts if the port has no other. Otherwise two nodes with
// the same firewall would seem to differ.
func (e *examination) compared(all []request) []request {
	return preferVIPs(e.decisive(all), func(vip netip.Addr) bool { return e.entranceOf(vip, nil).ownNetwork })
}

// preferVIPs returns the requests to preferred VIPs, and all requests for the ports that have no such VIP.
func preferVIPs(all []request, isPreferred func(netip.Addr) bool) []request {
	preferred := slicesx.Filter(all, func(r request) bool { return isPreferred(r.to.Addr()) })
	return slicesx.Filter(all, func(r request) bool {
		samePort := func(other request) bool { return other.to.Port() == r.to.Port() }
		return slices.Contains(preferred, r) || !slices.ContainsFunc(preferred, samePort)
	})
}

// isSideAddress reports whether vip comes from its block's "also" setting, and its traffic arrives on an interface
// other than the block's own.
func (e *examination) isSideAddress(vip netip.Addr) bool {
	v, _ := e.blockOf(vip)
	inAlso := slices.ContainsFunc(v.Also, func(a config.ExtraAddress) bool { return a.Prefix.Addr() == vip })
	return inAlso && e.frontOf(v, vip) != v.Interface
}

// Listening lists the TCP addresses and ports on which servers listen, among the VIPs of one block that this host
// holds. The daemon watches them for connections to learn which ports clients use.
type Listening struct {
	All []netip.AddrPort
	// Tracked is the subset of All where a single connection counts. That's a tracked port if its tracker doesn't use
	// HTTP and something also listens on 80 or 443, because only a client's connection can tell it apart from a port
	// for health checks. It's also a public address among the Alternatives, if there's no other port.
	Tracked []netip.AddrPort
	// Alternatives lists a tracked port on each VIP, held or not, if the firewall may close it on some interfaces only.
	// It then matters which of them clients use; see Input.Reached.
	Alternatives []netip.AddrPort
}

// listeningByBlock returns, by block name, where TCP servers listen on the VIPs that this host holds. It leaves out a
// block whose only listening port is the tracked one, unless it matters which VIP its clients use.
func (e *examination) listeningByBlock() map[string]Listening {
	byBlock := make(map[string]Listening)
	for _, v := range e.blocks() {
		for _, s := range trackedServers(e.Config, v) {
			tracked, others := e.listenedRequests(v, s)
			hasAlternatives := e.mayDifferByInterface(e.decisive(tracked))
			if s.protocol != "tcp" || (len(others) == 0 && !hasAlternatives) {
				continue
			}
			l := byBlock[v.Name]
			l.All = e.includeHeld(l.All, slices.Concat(tracked, others))
			switch {
			case len(others) == 0:
				l.Tracked = e.includeHeld(l.Tracked, slicesx.Filter(tracked, request.isPublic))
			case !s.asksHTTP && slices.ContainsFunc(others, request.isForWeb):
				l.Tracked = e.includeHeld(l.Tracked, tracked)
			}
			if hasAlternatives {
				l.Alternatives = append(l.Alternatives, slicesx.Map(tracked, func(r request) netip.AddrPort { return r.to })...)
			}
			byBlock[v.Name] = l
		}
	}
	return byBlock
}

func (r request) isForWeb() bool { return slices.Contains(webPorts, r.to.Port()) }

// includeHeld adds each request's destination to list, provided that this host currently has the address and list
// doesn't contain it yet.
func (e *examination) includeHeld(list []netip.AddrPort, requests []request) []netip.AddrPort {
	for _, r := range requests {
		if e.hasAddress(r.to.Addr()) {
			list = slicesx.Include(list, r.to)
		}
	}
	return list
}

// addServicePorts returns p with the firewall test's results for the ports of s added. A port counts as closed if the
// firewall drops any part of its connections, other than just the packets that close them.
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
