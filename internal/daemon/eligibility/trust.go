package eligibility

import (
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/vrrp"
)

// IsDirector reports whether an address belongs to a director: it has sent adverts, or it is a
// configured peer.
func IsDirector(c *config.Config, masters []netip.Addr, from netip.Addr) bool {
	from = from.Unmap().WithZone("")
	hasPeer := func(v config.VRRP) bool { return slices.Contains(v.Peers, from) }
	return slices.Contains(masters, from) || slices.ContainsFunc(c.VRRP, hasPeer)
}

// InCluster reports whether a director belongs to the same cluster as this one. Independent pairs on the
// same link receive each other's messages too.
func InCluster(c *config.Config, masters []netip.Addr, p peermsg.Peer) bool {
	return IsDirector(c, masters, p.From) || related(c, p)
}

// related reports whether a director belongs to the same cluster according to its message. If the configuration names
// no nodes, the two directors must have a virtual address in common. Version 0.1.0 does not send its addresses, and
// other directors might have too many to send them all. In these cases the names of the virtual routers decide.
func related(c *config.Config, p peermsg.Peer) bool {
	if named := c.Nodes(); len(named) > 0 {
		return p.Node == c.Node || slices.Contains(named, p.Node)
	}
	sentAllAddresses := len(p.Addresses) > 0 && !p.Partial
	switch {
	case p.ConfigDigest == c.Digest(), vrrp.HaveCommon(c.VIPs(), p.Addresses):
		return true
	case sentAllAddresses:
		return false
	}
	ours := c.RouterNames()
	isOurs := func(r peermsg.Router) bool { return slices.Contains(ours, r.Name) }
	return p.Node == c.Node || slices.ContainsFunc(p.Routers, isOurs)
}

// Trusted returns the directors whose messages may influence this node. Unless messages must be signed, any host on the
// link can send one. A sender that passes IsDirector is trusted. A backup sends no adverts, so it might not. For each
// other node without a proven sender, the first sender that used the node's name is therefore trusted. If the
// configuration names no nodes, only the earliest related sender is trusted.
func Trusted(c *config.Config, masters []netip.Addr, all []peermsg.Peer) []peermsg.Peer {
	named := c.Nodes()
	// holders maps each node name to the sender that may use it. No sender may use the name of this node.
	holders := map[string]netip.Addr{c.Node: {}}
	nameOf := func(p peermsg.Peer) string {
		if len(named) == 0 {
			return "" // all senders compete for one name
		}
		return p.Node
	}
	var out, rest []peermsg.Peer
	for _, p := range all {
		if IsDirector(c, masters, p.From) {
			out = append(out, p)
			holders[nameOf(p)] = p.From
		} else {
			rest = append(rest, p)
		}
	}

	slices.SortStableFunc(rest, func(a, b peermsg.Peer) int { return a.Since.Compare(b.Since) })
	for _, p := range rest {
		name := nameOf(p)
		holder, taken := holders[name]
		heldByOther := taken && holder != p.From
		if heldByOther || !related(c, p) {
			continue
		}
		holders[name] = p.From
		out = append(out, p)
	}
	return out
}
