package load

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const authenticationLegal = "1 to 8 octets without NUL"

// checkAdverts checks the keys about adverts against one another.
func (b *vrrpBlock) checkAdverts() {
	if b.Version == 2 {
		b.VRRP.Checksum = ""
		if b.isSet("checksum") && b.isSet("version") {
			b.found.add(b.at("checksum"), problem{
				message: "version 2 has only one form of checksum",
				legal:   "only with version = 3",
			})
		}
	}
	if b.isSet("authentication") && b.isSet("hmac") {
		b.found.add(b.at("hmac"), problem{
			message: "adverts have either a password or a signature",
			legal:   "leave authentication out",
		})
	}
	if b.isSet("authentication") {
		b.found.warn(b.at("authentication"), problem{message: authenticationWarning})
	}
	if b.isSet("min_ttl") && b.child("peers") == nil {
		b.found.add(b.at("min_ttl"), problem{
			message: "no effect without peers",
			legal:   "set peers too, or leave it out",
		})
	}
}

const authenticationWarning = "simple-text authentication does not stop attackers: " +
	"everyone on the link can read the password"

// refusePeer returns a problem if a peer conflicts with an earlier peer in the list.
func refusePeer(f listed[netip.Addr], before []listed[netip.Addr]) problem {
	for _, p := range before {
		bothIPv6 := p.parsed.Is6() && f.parsed.Is6()
		sameScope := p.parsed.IsLinkLocalUnicast() == f.parsed.IsLinkLocalUnicast()
		switch {
		case bothIPv6 && !sameScope:
			return problem{
				message: "link-local and other peers need different source addresses, but all adverts come from one",
				legal:   "IPv6 peers of one kind: all link-local, or none",
			}
		case p.parsed == f.parsed:
			return problem{message: fmt.Sprintf("%s is already a peer, at %s", f.parsed, p.relativeTo(f.place))}
		}
	}
	return problem{}
}

// checkPeers checks that no peer is a VIP, because a VIP moves between the nodes.
func (doc *document) checkPeers(b *vrrpBlock) {
	for _, f := range b.peers {
		if doc.host.vips[f.parsed] {
			doc.report.add(f.place, problem{
				message: fmt.Sprintf("%s is a VIP, which moves between the nodes", f.parsed),
				legal:   "the node's own address",
			})
		}
	}
}

// checkOwnPeer finds peer lists that omit this node: there is a peer for each node, but none is an address of the
// router's interface. The other nodes would then drop this node's adverts.
func (doc *document) checkOwnPeer(b *vrrpBlock) {
	if len(b.peers) == 0 || b.peersInvalid || !doc.hasPriority(b) {
		return
	}
	interfaceOf := map[netip.Addr]string{}
	for _, a := range doc.host.ownAddresses() {
		interfaceOf[a.Prefix.Addr()] = a.Interface.Name
	}
	for _, six := range []bool{false, true} {
		peers := slicesx.Filter(b.peers, func(p listed[netip.Addr]) bool {
			return p.parsed.Is6() == six
		})
		if len(peers) == 0 {
			continue
		}
		first := peers[0].parsed
		ownAddresses := doc.host.addressesOn(b.VRRP.Interface, first)
		sources := slicesx.Filter(ownAddresses, func(a netip.Addr) bool {
			sameScope := a.IsLinkLocalUnicast() == first.IsLinkLocalUnicast()
			return sameScope && !doc.host.vips[a]
		})
		isOwnSource := func(p listed[netip.Addr]) bool { return slices.Contains(sources, p.parsed) }
		if len(sources) == 0 || slices.ContainsFunc(peers, isOwnSource) {
			continue
		}

		const consequence = "the other nodes drop its adverts, so there are several masters"
		candidates := commaList(sortedText(sources, netip.Addr.Compare))
		legal := fmt.Sprintf("this node's address on %s: %s", b.VRRP.Interface, syntax.Shorten(candidates))
		nodes := len(b.Priorities.ByNode)
		peerForEachNode := nodes > 0 && len(peers) >= nodes
		onThisHost := func(p listed[netip.Addr]) bool { return interfaceOf[p.parsed] != "" }
		if i := slices.IndexFunc(peers, onThisHost); i >= 0 {
			doc.report.fault(peers[i].place, problem{
				message: fmt.Sprintf("this node has this address on %s, but sends adverts on %s: %s",
					interfaceOf[peers[i].parsed], b.VRRP.Interface, consequence),
				legal: legal,
			})
		} else if peerForEachNode {
			doc.report.fault(peers[0].place, problem{
				message: "there is a peer for each node, but none of them is this node: " + consequence,
				legal:   legal,
			})
		}
	}
}
