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
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/rawip"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// protocolNumbers lacks SCTP, for which there are no test packets.
var protocolNumbers = map[string]uint8{"tcp": rawip.TCP, "udp": rawip.UDP}

// protocolARP stands for ARP in a test packet, because ARP has no IP protocol number.
const protocolARP = 0

// test is a test packet, with the real packets that it stands for.
type test struct {
	// id is the kind of finding if the packet is dropped. It is empty for a tracked server, which reportTrackedServers
	// judges.
	id            string
	what          string  // names the real packets in a finding
	request       request // zero unless the packet belongs to the connection of a client
	stage         stage
	conntrackFlaw conntrackFlaw
	packet        nftrace.Packet
	replies       firewall.Replies // zero unless the packet is the reply of a real server
	entrance      entrance         // zero unless the packet passes the interface that faces the clients
	// anySource is true if the real packets can have other sources.
	anySource bool
	// toOwnAddress is true if the packet goes to this host's own address in place of the virtual address, which a backup
	// lacks.
	toOwnAddress bool
	// hypothetical is true if such packets do not occur with the present mode and kernel parameters.
	hypothetical bool
	nat          bool   // the packet belongs to a service with NAT
	router       uint8  // the VRID of adverts
	mark         uint32 // the firewall mark that the packet must have when it reaches IPVS
	service      string // the name of the service with that mark
}

// ofTrackedServer reports whether the test stands for the requests for a tracked server.
func (t test) ofTrackedServer() bool { return t.id == "" }

// testPlan lists the tests for a host.
type testPlan struct {
	list    []test // the tests whose packets can be sent
	skipped []skippedTest
}

// testBuilder collects the tests for a host.
type testBuilder struct {
	*examination
	testPlan
	hasNAT bool // a service has NAT, for which haldir may turn tracking on
}

// maxTests limits the test packets of a host with thousands of services.
const maxTests = 2000

// tests returns the tests that can be run on this host.
func (e *examination) tests() []test { return e.plan().list }

// plan returns the tests for this host. It does not depend on what was observed in the segment.
func (e *examination) plan() *testPlan {
	if e.cachedPlan == nil {
		b := &testBuilder{examination: e, hasNAT: slices.ContainsFunc(e.served, config.Service.NAT)}
		b.addAll()
		e.cachedPlan = &b.testPlan
	}
	return e.cachedPlan
}

// addAll adds every test that applies to this host.
func (b *testBuilder) addAll() {
	if b.onlyClientPorts {
		b.addClientPorts()
		b.list = slices.DeleteFunc(b.list, func(t test) bool { return !t.ofClient() })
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
}

// addClientPorts adds tests with the packets of services and of tracked servers on their director.
func (b *testBuilder) addClientPorts() {
	for _, v := range b.blocks() {
		b.addTrackedServers(v)
	}
	b.addBalanced()
}

// routersByFamily returns the routers that this host is a director of, split by IP family.
func (e *examination) routersByFamily() []config.VRRP {
	cfg := config.Config{VRRP: e.routers, SyncGroups: e.Config.SyncGroups}
	return cfg.Routers()
}

// clientPort is the source port of test packets, unless they have a source of their own.
const clientPort = 61000

// packets returns two packets for each test. The second one may be empty.
func packets(tests []test) []nftrace.Packet {
	var list []nftrace.Packet
	count := min(len(tests), maxTests)
	for _, t := range tests[:count] {
		list = append(list, withOwnPort(t.packet), withOwnPort(t.second()))
	}
	return list
}

// add adds a test with a packet from one address to another. If the packet can't be sent, it records the reason.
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

// addDirectorTraffic adds tests with packets between the directors of a router, in both directions.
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

// ownAddress returns the result of ownPrefix without its length.
func (e *examination) ownAddress(ifname string, like netip.Addr) netip.Addr {
	return e.ownPrefix(ifname, like).Addr()
}

// ownPrefix returns a non-virtual address of the interface, of the same kind as the parameter like. It prefers an
// address whose network contains that parameter.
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

// addConnectionSync adds tests with packets that synchronise connections.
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

// addResolution adds a test with an ARP request or a neighbour solicitation for an address.
func (b *testBuilder) addResolution(ifname string, addr netip.Addr) {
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

// addDelivered adds tests with the packets of a service on its real server.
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
			// The inner packet arrives on the interface that has the virtual address.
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

// tunnel returns the protocol and the destination of the packets that carry packets for vip to a real server.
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

// addMarked adds tests with packets for the first and last address of each range of a firewall-mark service, if the
// kernel has a service for the range's IP family.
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
