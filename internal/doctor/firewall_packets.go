package doctor

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/nftrace"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// protocolNumbers maps a protocol's name in the config to its IP protocol number. SCTP is left out, because there are
// no test packets for it.
var protocolNumbers = map[string]uint8{"tcp": rawip.TCP, "udp": rawip.UDP}

// protocolARP stands for ARP in a test packet, because ARP has no IP protocol number.
const protocolARP = 0

// test is one firewall test: a packet to send through this host's firewall, and a description of the real traffic that
// it represents.
type test struct {
	// id is the kind of finding to report if the packet is dropped. It's empty for a tracked server, because
	// reportTrackedServers handles those.
	id            string
	what          string  // describes the real packets in a finding
	request       request // zero unless the packet is part of a client's connection to this node
	stage         stage
	conntrackFlaw conntrackFlaw
	packet        nftrace.Packet
	replies       firewall.Replies // zero unless the packet is the reply of a real server
	entrance      entrance         // zero unless the packet passes the interface that faces the clients
	// anySource is true if real packets can come from other source addresses than the test packet does.
	anySource bool
	// toOwnAddress is true if the packet is sent to this host's own address instead of the VIP, which a backup doesn't
	// have.
	toOwnAddress bool
	// hypothetical is true if such packets don't occur with the current forwarding mode and kernel parameters.
	hypothetical bool
	nat          bool   // the packet belongs to a nat or snat service
	router       uint8  // the VRID, if the packet is an advert
	mark         uint32 // the firewall mark that the packet must have when it reaches IPVS
	service      string // the name of the service with that mark
}

// ofTrackedServer reports whether t tests client requests to a local server that a tracker checks.
func (t test) ofTrackedServer() bool { return t.id == "" }

// testPlan lists the firewall tests that apply to this host.
type testPlan struct {
	list    []test        // the tests whose packets can be sent
	skipped []skippedTest // the tests whose packets can't
}

// testBuilder builds the testPlan for an examination.
type testBuilder struct {
	*examination
	testPlan
	hasNAT bool // some service uses NAT, so haldir may turn on net.ipv4.vs.conntrack
}

// maxTests caps how many firewall tests are run, which matters on a host with thousands of services.
const maxTests = 2000

// tests returns the firewall tests whose packets can be sent on this host.
func (e *examination) tests() []test { return e.plan().list }

// plan returns the firewall tests for this host, and caches them. It doesn't depend on e.Segment, so the examination
// that lists the packets and the one that evaluates their traces number the tests the same way.
func (e *examination) plan() *testPlan {
	if e.cachedPlan == nil {
		b := &testBuilder{examination: e, hasNAT: slices.ContainsFunc(e.served, config.Service.NAT)}
		b.addAll()
		e.cachedPlan = &b.testPlan
	}
	return e.cachedPlan
}

// addAll adds every firewall test that applies to this host, or only those for client traffic if onlyClientPorts is
// set.
func (b *testBuilder) addAll() {
	if b.onlyClientPorts {
		b.addClientPorts()
		b.list = slices.DeleteFunc(b.list, func(t test) bool { return !t.ofClient() })
		b.addVMACTests()
		return
	}
	for _, s := range b.served {
		if b.active() && s.FWMark != 0 {
			b.addMarked(s)
		}
	}
	if !b.hasFirewall() {
		return
	}
	for _, v := range b.routersByFamily() {
		b.addDirectorTraffic(v)
		for _, prefix := range v.Addresses {
			b.addResolution(v.InterfaceOf(prefix.Addr()), prefix.Addr())
		}
	}
	b.addConnectionSync()
	for _, d := range b.serverRoles {
		b.addResolution(d.ifname, d.real.Address)
		b.addDelivered(d)
	}
	b.addClientPorts()
	b.addBridgedVMACs()
}

// addClientPorts adds the firewall tests for this node's tracked servers and services.
func (b *testBuilder) addClientPorts() {
	for _, v := range b.blocks() {
		b.addTrackedServers(v)
	}
	b.addBalanced()
}

// routersByFamily returns this node's virtual routers, with each [[vrrp]] block split into one router per IP family.
func (e *examination) routersByFamily() []config.VRRP {
	cfg := config.Config{VRRP: e.routers, SyncGroups: e.Config.SyncGroups}
	return cfg.Routers()
}

// clientPort is the default source port of test packets.
const clientPort = 61000

// packets returns the packets to send for the first maxTests tests. Test n's packets are at indexes 2n and 2n+1, and
// the second is the zero Packet if the test only needs one.
func packets(tests []test) []nftrace.Packet {
	var list []nftrace.Packet
	count := min(len(tests), maxTests)
	for _, t := range tests[:count] {
		list = append(list, withOwnPort(t.packet), withOwnPort(t.second()))
	}
	return list
}

// add fills in the protocol and addresses of t's packet and adds t to the plan. from is ignored if the packet already
// has a source. If the packet can't be sent, the test is recorded as skipped, along with the reason.
func (b *testBuilder) add(t test, protocol uint8, from netip.Addr, to netip.AddrPort) {
	t.packet.Protocol = protocol
	t.packet.Destination = to
	if !t.packet.Source.IsValid() {
		t.packet.Source = netip.AddrPortFrom(from, clientPort)
	}
	if why := b.whyUnsendable(t.packet); why != "" {
		b.skipped = append(b.skipped, skippedTest{test: t, why: why})
		return
	}
	b.list = append(b.list, t)
}

// whyUnsendable returns the reason why a test packet can't be sent, or an empty string if it can.
func (e *examination) whyUnsendable(p nftrace.Packet) string {
	for _, ifname := range []string{p.In, p.Out} {
		if link, _ := e.Host.Link(ifname); ifname != "" && !carries(link) {
			return ifname + " is missing, down or has no carrier"
		}
	}
	if !p.Source.Addr().IsValid() || !p.Destination.Addr().IsValid() {
		return "this host has no network of its own on " + cmp.Or(p.In, p.Out, "the clients' interface")
	}
	return ""
}

// carries reports whether an interface can send and receive packets.
func carries(l netif.Link) bool { return l.Up && l.Carrier }

func receivedOn(on string) nftrace.Packet { return nftrace.Packet{In: on} }
func sentOn(on string) nftrace.Packet     { return nftrace.Packet{Out: on} }

// addDirectorTraffic adds firewall tests for the adverts and messages between the nodes of virtual router v, in both
// directions.
func (b *testBuilder) addDirectorTraffic(v config.VRRP) {
	multicast := len(v.Peers) == 0
	add := func(suffix string, packet nftrace.Packet, from, to netip.Addr) {
		incoming := packet.In != ""
		t := test{packet: packet, anySource: multicast && incoming}
		t.id = "firewall-peers"
		t.what = "messages between nodes" + suffix
		b.add(t, rawip.UDP, from, netip.AddrPortFrom(to, peermsg.Port))
		t.id = "firewall-vrrp"
		t.what = "VRRP adverts" + suffix
		t.router = v.RouterID
		b.add(t, vrrp.Protocol, from, netip.AddrPortFrom(to, 0))
	}
	for _, other := range v.Peers {
		own := b.ownAddress(v.Interface, other)
		if !b.hasAddress(other) {
			add(" from "+other.String(), receivedOn(v.Interface), other, own)
			add(" to "+other.String(), sentOn(v.Interface), own, other)
		}
	}
	if multicast {
		like := netip.IPv4Unspecified() // selects the kind of source address
		group := vrrp.IPv4.Group()
		if v.Six() {
			like = netip.MustParseAddr("fe80::")
			group = vrrp.IPv6.Group()
		}
		other := b.unusedAddress(v.Interface, like)
		own := b.ownAddress(v.Interface, like)
		add(" received on "+v.Interface, receivedOn(v.Interface), other, group)
		add(" sent on "+v.Interface, sentOn(v.Interface), own, group)
	}
}

// ownAddress returns one of this host's non-VIP addresses on ifname, chosen as in ownPrefix, or the zero value if
// there's none.
func (e *examination) ownAddress(ifname string, like netip.Addr) netip.Addr {
	return e.ownPrefix(ifname, like).Addr()
}

// ownPrefix returns one of this host's non-VIP addresses on ifname, with its prefix length, or the zero value if
// there's none. The address is in the same IP family as like, and is link-local only if like is. One whose network
// contains like is preferred.
func (e *examination) ownPrefix(ifname string, like netip.Addr) (own netip.Prefix) {
	for _, a := range e.Host.Addresses {
		addr := a.Prefix.Addr()
		_, virtual := e.blockOf(addr)
		sameFamily := addr.Is4() == like.Is4()
		sameScope := addr.IsLinkLocalUnicast() == like.IsLinkLocalUnicast()
		sameKind := sameFamily && sameScope
		if a.Interface != ifname || virtual || !sameKind {
			continue
		}
		if a.Prefix.Contains(like) {
			return a.Prefix
		}
		own = cmp.Or(own, a.Prefix)
	}
	return own
}

// addConnectionSync adds firewall tests for the kernel's connection sync packets, in both directions.
func (b *testBuilder) addConnectionSync() {
	s := b.Config.Sync
	if s == nil || len(b.blocks()) == 0 {
		return
	}
	like := netip.IPv4Unspecified()
	to := netip.AddrPortFrom(s.Group, s.Port)
	if s.Group.Is6() {
		like = netip.IPv6Unspecified()
	}
	outgoing := test{
		id:     "firewall-sync",
		what:   "connection synchronisation to the other node",
		packet: sentOn(s.Interface),
	}
	b.add(outgoing, rawip.UDP, b.ownAddress(s.Interface, like), to)
	incoming := test{
		id:        "firewall-sync",
		what:      "connection synchronisation from the other node",
		packet:    receivedOn(s.Interface),
		anySource: true,
	}
	b.add(incoming, rawip.UDP, b.unusedAddress(s.Interface, like), to)
}

// addResolution adds a firewall test for an ARP request or neighbor solicitation that asks for addr on ifname.
func (b *testBuilder) addResolution(ifname string, addr netip.Addr) {
	if link, _ := b.Host.Link(ifname); !answersARP(link) { // the kernel would discard it before the firewall sees it
		return
	}
	t := test{
		id:     "firewall-arp",
		what:   "ARP requests for " + addr.String(),
		packet: receivedOn(ifname),
	}
	if addr.Is4() {
		b.add(t, protocolARP, netip.IPv4Unspecified(), netip.AddrPortFrom(addr, 0)) // the request names no sender
		return
	}
	if !b.hasAddress(addr) {
		addr = b.ownAddress(ifname, addr)
	}
	t.what = "neighbour solicitations for " + addr.String()
	neighbour := b.unusedAddress(ifname, addr)
	b.add(t, rawip.ICMPv6, neighbour, netip.AddrPortFrom(addr, 0))
}

// addDelivered adds firewall tests for the packets that a director forwards to this real server, including the outer
// packets of a TUN service.
func (b *testBuilder) addDelivered(d serverRole) {
	protocol, tested := protocolNumbers[d.service.Protocol]
	for _, listen := range d.endpoints() {
		at := destination(d, listen)
		in := d.ifname
		client := b.unusedAddress(d.ifname, at.Addr())
		if d.service.Forward == forwarding.TUN {
			outerProtocol, to := tunnel(d.service, d.real, listen.Addr())
			tunnelled := test{
				id:        "firewall-service",
				what:      "tunnelled packets of service " + d.service.Name,
				packet:    receivedOn(in),
				anySource: true,
			}
			director := b.unusedAddress(in, d.real.Address)
			b.add(tunnelled, outerProtocol, director, to)
			// The inner packet arrives on the interface that has the VIP.
			for _, a := range b.Host.Has(listen.Addr()) {
				in = a.Interface
			}
		}
		if !tested || !b.hasAddress(at.Addr()) {
			continue
		}
		requests := test{
			id:        "firewall-service",
			what:      "requests for " + at.String() + " (service " + d.service.Name + ")",
			packet:    receivedOn(in),
			anySource: true,
		}
		b.add(requests, protocol, client, at)
	}
}

// tunnel returns the IP protocol and destination of the outer packets that a TUN service uses to carry traffic for vip
// to a real server.
func tunnel(s config.Service, real config.Real, vip netip.Addr) (uint8, netip.AddrPort) {
	to := netip.AddrPortFrom(real.Address, s.Attributes.Tunnel.Port)
	kind := s.Attributes.Tunnel.Type
	switch {
	case kind == "gre":
		return rawip.GRE, to
	case kind == "gue":
		return rawip.UDP, to
	case vip.Is6():
		return rawip.IPv6, to
	}
	return rawip.IPIP, to
}

// addMarked adds tests that check whether packets for a firewall-mark service get their mark. It tests the first and
// last address of each range, provided that the kernel has the service in that range's IP family.
func (b *testBuilder) addMarked(s config.Service) {
	for _, r := range s.Marked {
		loaded := slices.ContainsFunc(b.Host.Table, func(l ipvsctl.LiveService) bool {
			return l.Key.FWMark == s.FWMark && l.Key.Family == ipvsctl.FamilyOf(r.From)
		})
		first := netip.AddrPortFrom(r.From, r.FromPort)
		last := netip.AddrPortFrom(r.To, r.ToPort)
		for _, at := range []netip.AddrPort{first, last} {
			protocol, tested := protocolNumbers[s.Protocol]
			if loaded && tested {
				entrance := b.entranceOf(at.Addr(), nil)
				marked := test{
					id:      "mark-missing",
					what:    "packets of service " + s.Name,
					service: s.Name,
					mark:    s.FWMark,
					packet:  receivedOn(entrance.ifname),
				}
				b.add(marked, protocol, entrance.client, at)
			}
		}
	}
}
