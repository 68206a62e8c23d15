package eligibility

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// addClients adds what the master of a block knows about its clients, and the loss of one of the block's networks.
func (in *Inputs) addClients(r *Router, block config.VRRP) {
	r.Unverified = true
	for i := range r.Members {
		member := &r.Members[i]
		sender := in.alive(member.Node)
		if member.Master && member.Node == in.Config.Node {
			found := in.Clients[block.Name]
			r.Unverified = !found.Serves()
			member.Outage = found.Outage
			member.Remedy = found.Remedy
		}
		if sender == nil || member.Node == in.Config.Node {
			continue
		}
		if member.Master {
			router := config.RouterName(block.Name, block.Six())
			reported := in.RoutersOf(sender)[router]
			r.Unverified = !reported.Serves
			member.Outage = reported.Outage
			member.Remedy = "run haldir status on " + member.Node + ", which has the next step"
		}
		needed := func(name string) bool { return in.needs(block, name) }
		name, lost := slicesx.Find(sender.Lost, needed)
		if lost && sender.Config == in.Config.Digest() {
			r.Lost = name
			nodes := []string{member.Node, in.Config.Node}
			slices.Sort(nodes)
			r.Apart = nodes[0] + " and " + nodes[1]
		}
	}
}

// compareFirewalls gives the master an outage if it has a port of clients closed that another node has open. By itself,
// the master does not know whether clients use that port, as long as it has a second one open.
func (r *Router) compareFirewalls() {
	i := slices.IndexFunc(r.Members, func(m Member) bool { return m.Master })
	if i < 0 || r.Members[i].Outage != "" {
		return
	}
	master := &r.Members[i]
	for _, other := range r.Members {
		shutsOut := func(port string) bool { return other.Open.Has(port) && r.isForClients(port) }
		if port, found := slicesx.Find(master.Closed.All(), shutsOut); found {
			master.Outage = fmt.Sprintf("port %s, which is open on %s, is closed", port, other.Node)
			master.Remedy = fmt.Sprintf("accept port %s in the firewall of %s, or run haldir failover there",
				port, master.Node)
			return
		}
	}
}

// isForClients reports whether a port, such as "80/tcp", is one of the web or has a tracker.
func (r *Router) isForClients(port string) bool {
	checks := func(t config.Tracker) bool {
		return t.Kind == config.TrackCheck && port == fmt.Sprint(t.Check.Port, "/tcp")
	}
	return port == "80/tcp" || port == "443/tcp" || slices.ContainsFunc(r.Trackers, checks)
}

// needs reports whether a block, or another member of its sync group, has adverts or addresses on an interface.
func (in *Inputs) needs(block config.VRRP, ifname string) bool {
	group := in.Config.GroupOf(block.Name)
	return slices.ContainsFunc(in.Config.VRRP, func(other config.VRRP) bool {
		inGroup := group != nil && slices.Contains(group.Members, other.Name)
		if other.Name != block.Name && !inGroup {
			return false
		}
		return other.Interface == ifname || slices.Contains(other.Interfaces(), ifname)
	})
}
