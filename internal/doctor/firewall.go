package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// firewallKinds lists the findings about packets that this host's firewall drops, or may drop.
var firewallKinds = []Kind{
	{
		"firewall-vrrp", Fault,
		"a backup that receives no adverts takes over from a healthy master; " +
			"haldir hears adverts that its own host's firewall drops, keepalived does not",
	},
	{"firewall-arp", Fault, "neighbours cannot find the address, or this host cannot find its neighbours"},
	{"firewall-service", Fault, "clients get no answer"},
	{
		"firewall-close", Warning,
		"closed connections stay open on the director and the real servers; " +
			"schedulers count them, and a drain waits for them",
	},
	{"firewall-checks", Fault, "every check fails, and the real server leaves the pool"},
	{"ipvs-conntrack", Fault, "clients get no answer"},
	{
		"firewall-peers", Warning,
		"the nodes cannot notice different configurations, different verdicts or lost announcements",
	},
	{vmacOnBridge, Warning, "on recent kernels, clients get no answer, or the master reports the other nodes as silent"},
	{UnusableVMAC, Fault, "clients get no answer, or the master reports the other nodes as silent"},
	{"firewall-sync", Fault, "the nodes do not synchronise their connections, which break at a failover"},
	{
		"firewall-takeover", Warning,
		"after a takeover, a connection stalls until its client sends, so downloads and streams of events stop",
	},
	{"firewall-unclear", Note, "these packets may be dropped; the doctor cannot tell"},
	{"firewall-untested", Note, "if it drops them, clients get no answer"},
}

// IsOfFirewall reports whether f is about packets that the firewall drops, or may drop.
func (f Finding) IsOfFirewall() bool {
	return slices.ContainsFunc(firewallKinds, func(k Kind) bool { return k.ID == f.ID })
}

// markKinds lists the findings about services that match packets by firewall mark.
var markKinds = []Kind{
	{"mark-missing", Fault, "the packets are not balanced, because the service matches them by their mark"},
}

// drop is a finding in the making. It collects the test packets that one firewall rule drops, so that they're reported
// together.
type drop struct {
	id, evidence, title string
	remedy              string // %s stands for the command that accepts the packets
	// path, blocker and accept are used to build the command that accepts the packets. accept has a match for each kind
	// of dropped packet.
	path    firewall.Path
	blocker firewall.Blocker
	accept  []firewall.Match
}

// firewall adds the findings from the firewall test: packets that were dropped or lacked their firewall mark, and
// anything that couldn't be tested.
func (e *examination) firewall() {
	if e.Segment == nil {
		return
	}
	if legacy := e.Host.Firewall.Legacy; len(legacy) > 0 {
		title := "the firewall may drop packets of the directors and of services"
		evidence := "the old iptables, whose decisions the kernel does not report, has tables: " +
			strings.Join(legacy, ", ")
		remedy := "look at the rules: iptables-legacy-save; ip6tables-legacy-save"
		e.found("firewall-unclear", title, evidence, remedy)
		return
	}
	if e.Segment.Untraced != "" {
		title := "the firewall may drop packets that the doctor did not test"
		evidence := "the doctor cannot trace all test packets: " + e.Segment.Untraced
		e.found("firewall-unclear", title, evidence, traceRemedy)
	}
	lacksTestPackets := func(s config.Service) bool { return protocolNumbers[s.Protocol] == 0 }
	if len(e.Host.Firewall.NFT) > 0 && slices.ContainsFunc(e.served, lacksTestPackets) {
		title := "the firewall may drop packets of SCTP services"
		evidence := "the doctor has no test packets for SCTP"
		e.found("firewall-unclear", title, evidence, traceRemedy)
	}
	if tests := len(e.tests()); tests > maxTests {
		title := "the firewall may drop packets of some services"
		evidence := fmt.Sprintf("the doctor tests only the first %d of %d kinds of packets", maxTests, tests)
		e.found("firewall-unclear", title, evidence, traceRemedy)
	}
	e.reportUntested()
	// If haldir hasn't started yet, don't report the drops that it will fix by turning on conntrack.
	if !e.active() {
		e.assumeConntrack()
	}
	e.drops()
	e.reportStrictFilters()
	e.reportTakeoverStalls()
}

// traceRemedy is the remedy when the doctor can't tell what the firewall does.
const traceRemedy = "nft monitor trace shows the rules that a packet passes"

// drops reports the test packets that didn't get through the firewall or lacked their firewall mark. Packets of the
// same kind that the same rule drops share one finding.
func (e *examination) drops() {
	all := e.outcomes()
	drops := make(map[string]*drop)
	var order []string // the keys of drops, in the order in which they were added
	for _, o := range all.real {
		by, dropped := o.packetTrace.Dropped()
		d := drop{
			id:       o.id,
			evidence: by.String(),
			title:    "the firewall drops " + o.what,
			remedy:   "%s",
			blocker:  o.packetTrace.Blocker,
		}
		switch {
		case o.mark != 0:
			e.unmarked(o.test, o.packetTrace)
			continue
		case o.id == vmacOnBridge:
			e.reportBridgedVMAC(o)
			continue
		// reportTrackedServers and reportTakeoverStalls report their own drops.
		case o.ofTrackedServer(), o.packetTrace.Arrived(), o.stage == stageResuming:
			continue
		case o.doubtfulDrop(): // reportUntested has a note for all of these
			continue
		case !dropped && o.stage == stageReplying:
			e.unforwarded(o.test)
			continue
		case !dropped:
			d.id = "firewall-unclear"
			d.title = "the firewall may drop " + o.what
			d.evidence = "a test packet disappeared, but no rule of nftables dropped it"
			d.remedy = traceRemedy
		case o.unclear():
			d.id = "firewall-unclear"
			d.title = "the firewall may drop " + o.what
			d.remedy = "if they should pass: %s"
			d.evidence += fmt.Sprintf(" drops a test packet from %s to %s, but other rules accept certain addresses",
				o.packet.Source.Addr(), o.packet.Destination.Addr())
		case o.needsConntrack():
			d.id = "ipvs-conntrack"
			d.evidence = "net.ipv4.vs.conntrack = 0, and " + d.evidence +
				" drops packets of connections that connection tracking does not know"
			if o.nat {
				d.remedy = all.remedy(o).String()
			}
		}
		if dropped && o.id == "firewall-sync" && o.anySource {
			d.remedy = "these packets can be forged, so accept only the other node, as in " +
				"docs/production.md#2-open-the-firewall; or, in a network that you trust: %s"
		}
		key := d.id + o.id + by.String() + d.remedy // packets with the same key share one finding
		if drops[key] == nil {
			d.path = o.path()
			drops[key] = &d
			order = append(order, key)
		}
		drops[key].accept = slicesx.Include(drops[key].accept, o.match())
	}
	for _, key := range order {
		d := drops[key]
		if len(d.accept) > 1 {
			d.title += " and others"
		}
		command := d.blocker.Command(d.path, d.accept...)
		remedy := strings.Replace(d.remedy, "%s", command.String(), 1)
		e.found(d.id, d.title, d.evidence, remedy)
	}
}

// reportTakeoverStalls adds a finding if the firewall would drop NAT replies after a takeover. Connection sync copies
// the IPVS entries but not conntrack's, so the new master's firewall doesn't know these connections.
func (e *examination) reportTakeoverStalls() {
	dropped := slicesx.Filter(e.outcomes().real, func(o outcome) bool {
		return o.stage == stageResuming && o.dropped() && !o.doubtfulDrop()
	})
	if len(dropped) == 0 {
		return
	}
	by, _ := dropped[0].packetTrace.Dropped()
	evidence := by.String() + " drops packets of connections that connection tracking does not know, " +
		"and the connection sync copies only those of IPVS"
	accept := func(o outcome) firewall.Fix { return o.packetTrace.Blocker.AcceptReplies(o.replies) }
	remedy := dropped[0].packetTrace.Blocker.RiskOfReplies() + firewall.Join(slicesx.Map(dropped, accept)...).String()
	e.found("firewall-takeover", "the firewall drops "+dropped[0].what, evidence, remedy)
}

// unforwarded adds a note that NAT replies can't be tested, because haldir hasn't enabled IP forwarding yet. It does
// nothing once haldir has started, since other findings then report a host that doesn't forward.
func (e *examination) unforwarded(t test) {
	if !e.active() && e.firstTime("firewall-untested", nil) {
		title := fmt.Sprintf("the firewall may drop %s", t.what)
		evidence := "this host does not forward packets from " + t.packet.In + " until haldir runs"
		remedy := "start haldir, which then tests these packets and warns in its status"
		e.found("firewall-untested", title, evidence, remedy)
	}
}

// realTrace looks in between, the traces of real traffic between the nodes, for a packet of the kind that t tests. It
// prefers a dropped packet to one that arrived.
func (e *examination) realTrace(t test, between []firewall.PacketTrace) (packetTrace firewall.PacketTrace, seen bool) {
	in, _ := e.Host.Link(t.packet.In)
	out, _ := e.Host.Link(t.packet.Out)
	for _, w := range between {
		sameInterfaces := w.In == in.Index && w.Out == out.Index
		if !sameInterfaces || !e.standsFor(t, w) {
			continue
		}
		if _, dropped := w.Dropped(); dropped {
			return w, true
		}
		if w.Arrived() { // adverts can also disappear because no program listens for them yet
			packetTrace, seen = w, true
		}
	}
	return packetTrace, seen
}

// standsFor reports whether w traces a real advert or message between the nodes of the kind that t tests.
func (e *examination) standsFor(t test, w firewall.PacketTrace) bool {
	protocol, source, destination := w.Ends()
	betweenDirectors := t.id == "firewall-vrrp" || t.id == "firewall-peers"
	sameFamily := source.Is4() == t.packet.Source.Addr().Is4()
	outgoing := t.packet.In == ""
	switch {
	case !betweenDirectors, !sameFamily, protocol != t.packet.Protocol:
		return false
	case !t.anySource && source != t.packet.Source.Addr():
		return false
	case outgoing && destination != t.packet.Destination.Addr():
		return false
	case protocol != vrrp.Protocol:
		return true
	}
	const vridAt = 1 // the offset in an advert
	sameVRID := len(w.Transport) > vridAt && w.Transport[vridAt] == t.router
	return sameVRID && !e.sendsForeignAdverts(source, t.router)
}

// match returns a firewall match for the real packets that t tests, for use in a rule that accepts them.
func (t test) match() firewall.Match {
	p := t.packet
	name := "tcp"
	if p.Protocol == rawip.UDP {
		name = "udp"
	}
	switch {
	case p.Protocol == protocolARP:
		return firewall.Match{NFT: "arp operation request"}
	case p.Protocol == rawip.ICMPv6:
		return firewall.Match{NFT: "icmpv6 type 135-136", IPTables: "-p icmpv6"}
	case p.Protocol == vrrp.Protocol:
		return firewall.Adverts
	case p.Protocol != rawip.TCP && p.Protocol != rawip.UDP:
		return firewall.Match{
			NFT:      fmt.Sprintf("meta l4proto %d", p.Protocol),
			IPTables: fmt.Sprintf("-p %d", p.Protocol),
		}
	case p.Forwarded():
		return t.replyMatch(name)
	}
	return firewall.ToPort(name, p.Destination.Port())
}

// unmarked adds a finding if packets of a firewall-mark service lack the mark when they reach IPVS.
func (e *examination) unmarked(t test, packetTrace firewall.PacketTrace) {
	mark, by := packetTrace.Mark()
	if mark == t.mark || !e.firstTime(t.id, t.what) {
		return
	}
	evidence := "no rule at the hook prerouting marks them"
	remedy := "systemctl reload haldir, which restores its rules; see nft list table ip haldir, and ip6 haldir"
	if mark != 0 {
		evidence = fmt.Sprintf("%s sets mark %d", by, mark)
		remedy = "exclude them from that rule: see nft -a list ruleset, or iptables -t mangle -L -v -n"
	}
	title := fmt.Sprintf("packets for %s (service %s) do not have mark %d", t.packet.Destination, t.service, t.mark)
	e.found(t.id, title, evidence, remedy)
}
