package eligibility

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// lostRoutes returns the default routes that a node lacks although another node has them. They only count if
// they're in use, or have vanished from that node.
func (r Router) lostRoutes(member Member) []string {
	return slicesx.Filter(member.LostRoutes.All(), func(route string) bool {
		has := func(m Member) bool { return m.DefaultRoutes.Has(route) }
		uses := func(m Member) bool { return m.UsedRoutes.Has(route) }
		counts := member.VanishedRoutes.Has(route) || slices.ContainsFunc(r.Members, uses)
		return counts && slices.ContainsFunc(r.Members, has)
	})
}

// cutOff returns the networks to which a node's link is down although another node's is up.
func (f Facts) cutOff(n Node) (all []string) {
	for _, other := range f.Nodes {
		if !f.Silent(other) {
			all = slicesx.Include(all, downOnlyIn(n.Networks, other.Networks)...)
		}
	}
	return all
}

// downOnlyIn returns the networks in use that are down in the first list and up in the second. If two nodes have the
// same address, as with docker0, each of them has a network of its own.
func downOnlyIn(own, others []peermsg.Network) (all []string) {
	for _, n := range own {
		shares := func(o peermsg.Network) bool {
			return o.Address.Masked() == n.Address.Masked() && o.Address != n.Address
		}
		isUp := func(o peermsg.Network) bool { return !o.Down && shares(o) && (n.Used || o.Used) }
		if n.Down && slices.ContainsFunc(others, isUp) {
			all = append(all, n.Address.Masked().String())
		}
	}
	return all
}
