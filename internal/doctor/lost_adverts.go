package doctor

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// LostAdverts describes nodes that don't receive each other's VRRP adverts, although neither node's firewall is known
// to drop them. It holds what Remedy needs to suggest a fix.
type LostAdverts struct {
	Block config.VRRP
	// Nodes names all of the block's nodes. Known maps a node's name to its own addresses on the block's interface, as
	// far as we know them.
	Nodes []string
	Known map[string][]netip.Addr
	// MessagesArrive is set if the nodes do receive each other's status messages, which use UDP instead of VRRP.
	MessagesArrive bool
}

// Remedy tells the operator what in the network is probably dropping the adverts, and what to change.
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

// addPeers returns instructions for switching to unicast adverts with the peers setting. Addresses that we don't know
// are shown as placeholders.
func (l LostAdverts) addPeers() string {
	var peers []string
	for _, router := range l.Block.Routers() {
		placeholder := "ADDRESS OF "
		if router.Six() {
			placeholder = "LINK-LOCAL IPV6 ADDRESS OF "
		}
		// IPv6 multicast comes from link-local addresses, and the peers setting must not mix those with other IPv6
		// addresses.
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
