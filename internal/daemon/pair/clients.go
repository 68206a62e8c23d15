package pair

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// addClients adds what the master of a block knows about its clients, and the loss of one of the block's networks.
func (p *Pair) addClients(r *Router, block config.VRRP) {
	r.Unwatched = true
	for i := range r.On {
		on := &r.On[i]
		sender := p.alive(on.Node)
		if on.Master && on.Node == p.Config.Node {
			found := p.Clients[block.Name]
			r.Unwatched = !found.Serves()
			on.Outage = found.Outage
			on.Remedy = found.Remedy
		}
		if sender == nil || on.Node == p.Config.Node {
			continue
		}
		if on.Master {
			router := config.RouterName(block.Name, block.Six())
			reported := p.RoutersOf(sender)[router]
			r.Unwatched = !reported.Serves
			on.Outage = reported.Outage
			on.Remedy = "run haldir status on " + on.Node + ", which has the next step"
		}
		needed := func(name string) bool { return p.needs(block, name) }
		name, lost := slicesx.Find(sender.Lost, needed)
		if lost && sender.Config == p.Config.Digest() {
			r.Lost = name
			nodes := []string{on.Node, p.Config.Node}
			slices.Sort(nodes)
			r.Apart = nodes[0] + " and " + nodes[1]
		}
	}
}

// needs reports whether a block, or another member of its sync group, has adverts or addresses on an interface.
func (p *Pair) needs(block config.VRRP, ifname string) bool {
	group := p.Config.GroupOf(block.Name)
	return slices.ContainsFunc(p.Config.VRRP, func(other config.VRRP) bool {
		inGroup := group != nil && slices.Contains(group.Members, other.Name)
		if other.Name != block.Name && !inGroup {
			return false
		}
		return other.Interface == ifname || slices.Contains(other.Interfaces(), ifname)
	})
}
