package doctor

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// LostAdverts describes nodes that do not receive each other's adverts, although no firewall of theirs is known to
// drop them.
type LostAdverts struct {
	Block config.VRRP
	// Nodes names all nodes of the block. Known has their own addresses on its interface, as far as they are known.
	Nodes []string
	Known map[string][]netip.Addr
	// MessagesArrive is set if the nodes receive each other's messages, which are UDP.
	MessagesArrive bool
}

// Remedy names the probable cause in the network, and what to change.
func (l LostAdverts) Remedy() string {
	const allow = "the network probably drops VRRP: allow IP protocol 112 between the nodes, " +
		"in the switch or the security group"
	switch {
	case len(l.Block.Peers) > 0:
		return allow + ", and check the addresses in peers"
	case l.MessagesArrive:
		return allow + "; if only its multicast is dropped, " + l.addPeers()
	}
	return "the network probably drops multicast: " + l.addPeers()
}

// addPeers returns how to switch to unicast. An address that is not known becomes a placeholder.
func (l LostAdverts) addPeers() string {
	var peers []string
	for _, router := range l.Block.Routers() {
		placeholder := "ADDRESS OF "
		if router.Six() {
			placeholder = "LINK-LOCAL IPV6 ADDRESS OF "
		}
		// Multicast of IPv6 comes from link-local addresses, and peers must not mix them with others.
		suits := func(a netip.Addr) bool {
			if router.Six() {
				return a.Is6() && a.IsLinkLocalUnicast()
			}
			return a.Is4()
		}
		for _, node := range l.Nodes {
			peer := placeholder + node
			if address, known := slicesx.Find(l.Known[node], suits); known {
				peer = address.WithZone("").String()
			}
			peers = append(peers, strconv.Quote(peer))
		}
	}
	step := fmt.Sprintf("add peers = [%s] to [[vrrp]] on each node", strings.Join(peers, ", "))
	if l.Block.VMAC {
		step += ", remove vmac"
	}
	return step + ", and run haldir reload there"
}
