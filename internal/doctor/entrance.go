package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/linux/nftrace"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// entranceKinds concern a server on a director that a tracker checks.
var entranceKinds = []Kind{
	{
		ID:          "not-listening",
		Severity:    Fault,
		Consequence: "the tracker passes, but the kernel refuses clients",
	},
	{
		ID:          "not-listening-yet",
		Severity:    Warning,
		Consequence: "unless the server binds new addresses by itself, the kernel refuses clients when this host is master",
	},
	{
		ID:          "tracked-port-closed",
		Severity:    Note,
		Consequence: "none if clients use another port; otherwise they get no answer although the tracker passes",
	},
}

// EntranceState is whether clients get through to a server or a service on a director.
type EntranceState uint8

// The states of an entrance.
const (
	Doubtful EntranceState = iota // the sockets and the firewall do not show whether clients get through
	Open                          // a socket listens, and the firewall is not known to drop the requests
	Closed                        // no socket listens, or the firewall drops the packets
)

// Entrance is what clients find at a virtual address of this host.
type Entrance struct {
	Router string // the name of the [[vrrp]] block
	// Service and Listen are empty for a tracked server.
	Service string
	Listen  netip.AddrPort
	State   EntranceState
	// What describes the state. If that is Doubtful, it begins with "whether".
	What   string
	Remedy string
	// Target is what the tracker of a tracked server checks. It is empty for a service.
	Target string
	// Missed is where the server listens, if that is at a virtual address and not where its tracker asks.
	Missed netip.AddrPort
	// Untested is a virtual address of this host at which only a UDP socket on all addresses listens. Only a request
	// shows whether the server answers from that address.
	Untested netip.AddrPort
	// Own is a permanent address on the interface of Untested, if there is one.
	Own netip.Addr
}

// EntranceProtocols returns the protocols whose sockets Inspect has to know. The result needed is false if there is
// no entrance.
func EntranceProtocols(c *config.Config) (protocols []string, needed bool) {
	for _, v := range c.Blocks() {
		for _, s := range trackedServers(c, v) {
			protocols = slicesx.Include(protocols, s.protocol)
		}
	}
	return protocols, len(protocols)+len(c.Services) > 0
}

// maxRoutes limits the routes that the daemon looks up at each inspection.
const maxRoutes = 64

// EntranceServers returns the real servers whose routes Inspect has to know: the first one of each listener.
func EntranceServers(c *config.Config) (all []netip.Addr) {
	for listen, s := range config.Listeners(c.Services) {
		if len(all) == maxRoutes {
			break
		}
		if servers := s.At(listen).RemoteServers(); len(servers) > 0 {
			all = slicesx.Include(all, servers[0].Address)
		}
	}
	return all
}

// entranceExamination returns an examination for the daemon, which tests only the packets of clients.
func entranceExamination(in Input) *examination {
	in.Status = &api.Status{} // the daemon runs
	p := newExamination(in)
	p.onlyEntrances = true
	return p
}

// EntrancePackets returns the test packets whose passages Inspect needs.
func EntrancePackets(in Input) []nftrace.Packet {
	if in.Host == nil {
		return nil
	}
	traceable := len(in.Host.Firewall.NFT) > 0 && len(in.Host.Firewall.Legacy) == 0
	if !traceable {
		return nil
	}
	return packets(entranceExamination(in).tests())
}

// Inspection is what the daemon learns from the sockets and the firewall of its host.
type Inspection struct {
	// Entrances has an entry for each tracked server, and for each listener whose clients the firewall stops.
	Entrances []Entrance
	// Unclosed describes the listeners whose connections the firewall keeps open, with a remedy. It may be nil.
	Unclosed error
	// Exempt is true for a TCP listener whose invalid packets have to be untracked, and false if that might do harm. A
	// listener is absent if it makes no difference, or if the test packets do not show it.
	Exempt map[netip.AddrPort]bool
	// TracksIPVS is true if connection tracking knows the connections of IPVS.
	TracksIPVS bool
}

// Inspect examines the entrances of this host.
func Inspect(in Input) Inspection {
	p := entranceExamination(in)
	found := Inspection{Exempt: p.outcomes().exempt, TracksIPVS: p.tracksIPVS()}
	var unclosed []Blocked
	for _, b := range p.obstructed() {
		router, _ := p.directs(b.Listen.Addr())
		switch {
		case !p.hasAddress(b.Listen.Addr()): // no clients arrive here
		case b.OnlyEnds:
			unclosed = append(unclosed, b)
		default:
			found.Entrances = append(found.Entrances, Entrance{
				Router:  router.Name,
				Service: b.Service,
				Listen:  b.Listen,
				State:   Closed,
				What:    b.What,
				Remedy:  b.Remedy,
			})
		}
	}
	found.Entrances = append(found.Entrances, p.serverEntrances()...)
	found.Unclosed = describeUnclosed(unclosed)
	return found
}

func describeUnclosed(all []Blocked) error {
	if len(all) == 0 {
		return nil
	}
	what := all[0].What
	if len(all) > 1 {
		what += " and others"
	}
	remedies := slicesx.Map(all, func(b Blocked) string { return b.Remedy })
	remedy := firewall.Join(remedies...)
	return fmt.Errorf("%s, so they stay open (remedy: %s)", what, remedy)
}

// serverEntrances returns an entry for each tracked server.
func (p *examination) serverEntrances() (all []Entrance) {
	refusals := p.refusals()
	for _, v := range p.blocks() {
		for _, s := range trackedServers(p.Config, v) {
			e := p.entrance(v, s, refusals).Entrance
			if e.State == Doubtful {
				e.What = "whether clients reach " + s.name + ": " + e.What
			}
			all = append(all, e)
		}
	}
	return all
}

// trackedServer is a server on this host that a tracker checks at a loopback address.
type trackedServer struct {
	name, target, protocol string
	at                     netip.AddrPort
}

// trackedServers returns the tracked servers of a block. A block with services has none, because its clients are
// meant to reach the real servers. A tracker with leader = true counts only if it is the only one, because it usually
// asks the manager of a cluster, which clients do not use.
func trackedServers(c *config.Config, v config.VRRP) (all []trackedServer) {
	if v.Priority == 0 {
		return nil
	}
	trackers := slicesx.Filter(c.Trackers(v), func(t config.Tracker) bool {
		return t.Kind == config.TrackCheck && c.DecidesService(v, t) && t.Check.Port != 0
	})
	others := slicesx.Filter(trackers, func(t config.Tracker) bool { return !t.Leader })
	if len(others) > 0 {
		trackers = others
	}
	for _, t := range trackers {
		at := netip.AddrPortFrom(t.Address, t.Check.Port)
		s := trackedServer{name: t.Name(), target: t.Target(), protocol: "tcp", at: at}
		if t.Check.Type == "udp" || t.Check.Type == "dns" {
			s.protocol = "udp"
		}
		all = append(all, s)
	}
	if len(all) == 0 {
		return nil
	}

	together := []string{v.Name}
	if group := c.GroupOf(v.Name); group != nil {
		together = group.Members
	}
	inGroup := func(s config.Service) bool { return slices.Contains(together, s.VRRP) }
	if slices.ContainsFunc(c.Services, inGroup) {
		return nil
	}
	return all
}

// request is the protocol and the destination of a client's first packet.
type request struct {
	protocol string
	to       netip.AddrPort
}

// refusal describes requests that the firewall drops.
type refusal struct{ what, evidence, remedy string }

// refusals returns the requests that the firewall drops, whoever sends them.
func (p *examination) refusals() map[request]refusal {
	all := make(map[request]refusal)
	for _, o := range p.outcomes().real {
		if o.stage == stageOpening && o.stops() {
			by, _ := o.passage.Dropped()
			all[o.request] = refusal{what: o.what, evidence: by.String(), remedy: o.accept()}
		}
	}
	return all
}

// maxPorts limits the test packets for one tracked server.
const maxPorts = 32

// These ports are open on many hosts, whatever they serve.
const (
	sshPort = 22
	bgpPort = 179
)

// clientAddresses returns the addresses at which clients may look for the tracked servers of a block. The members of a
// sync group share their trackers.
func (p *examination) clientAddresses(v config.VRRP) (all []netip.Addr) {
	group := p.Config.GroupOf(v.Name)
	for _, other := range p.blocks() {
		inGroup := group != nil && slices.Contains(group.Members, other.Name)
		if other.Name == v.Name || inGroup {
			all = append(all, other.VIPs()...)
		}
	}
	return slices.DeleteFunc(all, netip.Addr.IsLinkLocalUnicast)
}

// clientPorts returns the ports that clients may use, the tracked one first. A TCP tracker may check a port for
// monitoring, while clients use another one.
func (p *examination) clientPorts(s trackedServer) []uint16 {
	ports := []uint16{s.at.Port()}
	if s.protocol != "tcp" {
		return ports
	}
	for _, l := range p.Host.Listeners {
		port := l.At.Port()
		administrative := port == sshPort || port == bgpPort || port == p.Config.API.Listen.Port()
		if l.Protocol == "tcp" && !administrative {
			ports = slicesx.Include(ports, port)
		}
	}
	return ports
}

// listenedRequests returns the requests for virtual addresses that find a socket: those for the tracked port, and
// those for other ports.
func (p *examination) listenedRequests(v config.VRRP, s trackedServer) (tracked, others []request) {
	for _, port := range p.clientPorts(s) {
		for _, vip := range p.clientAddresses(v) {
			r := request{protocol: s.protocol, to: netip.AddrPortFrom(vip, port)}
			full := len(tracked)+len(others) == maxPorts
			if full || !p.listens(r.protocol, r.to) {
				continue
			}
			if port == s.at.Port() {
				tracked = append(tracked, r)
			} else {
				others = append(others, r)
			}
		}
	}
	return tracked, others
}

// addTrackedServers adds tests with the requests for the tracked servers of a block.
func (f *tester) addTrackedServers(v config.VRRP) {
	for _, s := range trackedServers(f.Config, v) {
		tracked, others := f.listenedRequests(v, s)
		for _, r := range slices.Concat(tracked, others) {
			vip := r.to.Addr()
			holder, _ := slicesx.Find(f.blocks(), func(v config.VRRP) bool {
				return slices.Contains(v.VIPs(), vip)
			})
			ifname := holder.InterfaceOf(vip)
			to := r.to
			t := test{
				what:      "requests for " + r.to.String(),
				packet:    receivedOn(ifname),
				anySource: true,
				request:   r,
			}
			if !f.hasAddress(vip) {
				t.toOwnAddress = true
				own := f.ownPrefix(ifname, vip).Addr()
				to = netip.AddrPortFrom(own, to.Port())
			}
			f.add(t, protocolNumbers[r.protocol], f.unusedAddress(ifname, vip), to)
		}
	}
}

// examined is an entrance with the ID and the evidence of a finding. The ID is empty if there is no finding.
type examined struct {
	Entrance
	id, evidence string
}

// entrance judges a tracked server.
func (p *examination) entrance(v config.VRRP, s trackedServer, refusals map[request]refusal) examined {
	e := examined{Entrance: Entrance{Router: v.Name, Target: s.target}}
	vips := p.clientAddresses(v)
	tracked, others := p.listenedRequests(v, s)
	if len(tracked) > 0 && !p.listens(s.protocol, s.at) {
		e.Missed = tracked[0].to
	}
	passes := func(r request) bool { return refusals[r] == refusal{} }
	firstOpen := slices.IndexFunc(tracked, passes)
	open := firstOpen >= 0
	unserved := p.familyWithoutListener(v, s)
	boundToUDP := func(at netip.AddrPort) bool {
		return slices.Contains(p.Host.Listeners, facts.Listener{Protocol: "udp", At: at})
	}
	switch {
	case open && unserved.IsValid():
		e.id = "not-listening"
		e.evidence = p.listenersAt(s.protocol, unserved.Port())
		e.State = Closed
		e.What = fmt.Sprintf("nothing listens on %s %s", s.protocol, unserved)
		e.Remedy = fmt.Sprintf("let the server that %s checks listen on IPv4 and IPv6", s.name)
		return e
	case open && s.protocol == "udp" && !boundToUDP(tracked[firstOpen].to):
		e.What = "it listens on all addresses, and may answer from the wrong one"
		if to := tracked[firstOpen].to; p.hasAddress(to.Addr()) {
			e.Untested = to
			e.Own = p.ownPrefix(v.InterfaceOf(to.Addr()), to.Addr()).Addr()
		}
		return e
	case open:
		e.State = Open
		e.What = fmt.Sprintf("a server listened on %s", tracked[firstOpen].to)
		return e
	case len(tracked) > 0:
		r := refusals[tracked[0]]
		e.id = "firewall-service"
		e.evidence = r.evidence
		e.What = "the firewall drops " + r.what
		e.Remedy = r.remedy
	case len(vips) == 0 || !p.listens(s.protocol, s.at): // the tracker fails, or a rule redirects the port
		e.What = "haldir finds no socket of it"
		return e
	default:
		at := netip.AddrPortFrom(vips[0], s.at.Port())
		e.id = "not-listening"
		e.evidence = p.listenersAt(s.protocol, at.Port())
		e.What = fmt.Sprintf("nothing listens on %s %s", s.protocol, at)
		e.Remedy = fmt.Sprintf("let the server that %s checks listen on all addresses", s.name)
	}

	// The tracked port is closed. Clients may use another one, unless the tracked port is bound to single addresses in
	// the network, which a port for monitoring seldom is.
	public := func(l facts.Listener) bool {
		single := !l.At.Addr().IsLoopback() && !l.At.Addr().IsUnspecified()
		return l.Protocol == s.protocol && l.At.Port() == s.at.Port() && single
	}
	otherPortOpen := slices.ContainsFunc(others, passes)
	mayBeForMonitoring := len(tracked) > 0 || !slices.ContainsFunc(p.Host.Listeners, public)
	switch {
	case otherPortOpen && mayBeForMonitoring:
		e.id = "tracked-port-closed"
	case len(tracked) == 0 && !slices.ContainsFunc(vips, p.hasAddress):
		e.id = "not-listening-yet"
	default:
		e.State = Closed
	}
	return e
}

// trackedEntrances reports the tracked servers that clients do not reach.
func (p *examination) trackedEntrances() {
	refusals := sync.OnceValue(p.refusals)
	for _, v := range p.blocks() {
		for _, s := range trackedServers(p.Config, v) {
			e := p.entrance(v, s, refusals())
			if e.id != "" && p.firstTime(e.id, e.What) {
				p.found(e.id, e.evidence, e.Remedy, "%s, but tracker %s checks that port", e.What, s.name)
			}
		}
	}
}
