package pair

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// addClients adds what the master of a block knows about its clients, and the loss of one of the block's networks.
func (v *Pair) addClients(r *Router, block config.VRRP) {
	r.Unwatched = true
	for i := range r.On {
		on := &r.On[i]
		p := v.alive(on.Node)
		if on.Master && on.Node == v.Config.Node {
			found := v.Clients[block.Name]
			r.Unwatched = !found.Serves()
			on.Outage = found.Outage
			on.Remedy = found.Remedy
		}
		if p == nil || on.Node == v.Config.Node {
			continue
		}
		if on.Master {
			router := config.RouterName(block.Name, block.Six())
			reported := v.RoutersOf(p)[router]
			r.Unwatched = !reported.Serves
			on.Outage = reported.Outage
			on.Remedy = "run haldir status on " + on.Node + ", which has the next step"
		}
		needed := func(name string) bool { return v.needs(block, name) }
		name, lost := slicesx.Find(p.Lost, needed)
		if lost && p.Config == v.Config.Digest() {
			r.Lost = name
			nodes := []string{on.Node, v.Config.Node}
			slices.Sort(nodes)
			r.Apart = nodes[0] + " and " + nodes[1]
		}
	}
}

// needs reports whether a block, or another member of its sync group, has adverts or addresses on an interface.
func (v *Pair) needs(block config.VRRP, ifname string) bool {
	group := v.Config.GroupOf(block.Name)
	return slices.ContainsFunc(v.Config.VRRP, func(other config.VRRP) bool {
		inGroup := group != nil && slices.Contains(group.Members, other.Name)
		if other.Name != block.Name && !inGroup {
			return false
		}
		return other.Interface == ifname || slices.Contains(other.Interfaces(), ifname)
	})
}
