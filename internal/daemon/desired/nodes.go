package desired

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// This file is about nodes that are also real servers. While such a node has a service loaded, its IPVS schedules the
// packets that are meant for its server a second time, in the worst case back to where they came from.

// NodeServers is what the holder of a router's VIPs knows about the other nodes that are real servers.
type NodeServers struct {
	// Unloaded lists the servers whose nodes have confirmed that they don't have the router's services loaded.
	Unloaded []netip.Addr
	// Masters lists the servers whose nodes say that they hold the router's VIPs too, as in a split brain.
	Masters []netip.Addr
	// Successor lists the servers on the node that this one is handing over to, or that is about to preempt it. It's
	// empty unless that node is sure to send no connections back.
	Successor []netip.Addr
	// PreemptedBy is when a master stops expecting that preemption, or zero if none has been announced.
	PreemptedBy time.Time
}

// Equal reports whether two values are equal.
func (n NodeServers) Equal(other NodeServers) bool {
	return slices.Equal(n.Unloaded, other.Unloaded) && slices.Equal(n.Masters, other.Masters) &&
		slices.Equal(n.Successor, other.Successor) && n.PreemptedBy.Equal(other.PreemptedBy)
}

// handoverEnd returns until when two nodes might both have a router's IPVS services loaded, or zero if no handover is
// under way. They overlap because a handover is make-before-break: the old master takes up to three intervals to find
// its successor, waits up to ReleaseTimeout for the successor's announcement, and only then updates its kernel.
func handoverEnd(v config.VRRP, role Role, now time.Time) time.Time {
	switch {
	case role.State == vrrp.Leaving, role.Release.Pending, role.Arriving:
		return now.Add(ReleaseTimeout)
	case role.State == vrrp.Master:
		overlap := 3*v.Interval + 2*ReleaseTimeout
		if end := role.Since.Add(overlap); now.Before(end) {
			return end
		}
	}
	return time.Time{}
}

// mayHaveLoaded returns the addresses of the other nodes that may have a listener's service loaded. v is its router, or
// nil for an [[anycast]] block.
func (in *Inputs) mayHaveLoaded(s *config.Service, listen netip.AddrPort, v *config.VRRP) []netip.Addr {
	router := s.Router(listen)
	role := in.Roles[router]
	switch {
	case !role.Holds() && role.Master.IsValid(): // the master may be keepalived, which sends no messages
		return append(slices.Clip(in.Directors), role.Master)
	case !role.Holds() || s.LoadAlways:
		return in.Directors
	case v == nil || handoverEnd(*v, role, in.Now).IsZero():
		return in.NodeServers[router].Masters
	case role.State != vrrp.Master: // any of them may be the next master
		return in.Directors
	}
	unloaded := in.NodeServers[router].Unloaded
	return slicesx.Filter(in.Directors, func(a netip.Addr) bool { return !slices.Contains(unloaded, a) })
}

// avoidLoops changes the weights of a listener's destinations so that no new connection goes back and forth between two
// nodes that have its service loaded.
func (in *Inputs) avoidLoops(dests []ipvsctl.Dest, s *config.Service, listen netip.AddrPort, v *config.VRRP) {
	// The newest connections may not reach the successor's IPVS in time, but its own server knows them anyway.
	known := in.NodeServers[s.Router(listen)]
	isSuccessor := func(a netip.Addr) bool { return slices.Contains(known.Successor, a) }
	steers := len(known.Successor) > 0 && s.ServersHaveVIP() && !s.Stateless && !s.LoadAlways
	// A preemption takes several intervals, in which most persistent clients would move to the successor for good.
	pilesUp := s.Persistence > 0 && !known.PreemptedBy.IsZero()
	if steers && !pilesUp && useOnly(dests, isSuccessor) {
		return
	}
	if paused := in.mayHaveLoaded(s, listen, v); len(paused) > 0 {
		useOnly(dests, func(a netip.Addr) bool { return !slices.Contains(paused, a) })
	}
}

// useOnly sets the weight of all servers but the wanted ones to 0. If none of those could take the connections, it
// changes nothing and returns false.
func useOnly(dests []ipvsctl.Dest, wanted func(netip.Addr) bool) bool {
	if !slices.ContainsFunc(dests, func(d ipvsctl.Dest) bool { return d.Weight > 0 && wanted(d.Key.Address) }) {
		return false
	}
	for i := range dests {
		if !wanted(dests[i].Key.Address) {
			dests[i].Weight = 0
		}
	}
	return true
}

// Untestable returns the IDs of the tests at the VIP whose real server is a node that may have the service loaded.
// IPVS there would take the test for a client and send it to any server. A node that's a real server itself tests none
// until it knows its role, because any of them may be the master. in.Probes must have all the tests.
func (in *Inputs) Untestable() map[string]bool {
	tested := func(a netip.Addr) bool { return in.Probes.testedAtVIP[a] }
	serves := len(in.Config.OwnServers) > 0
	concerned := serves || slices.ContainsFunc(in.Directors, tested)
	for _, role := range in.Roles {
		concerned = concerned || tested(role.Master)
	}
	if !concerned {
		return nil
	}
	routers := in.routersByName()
	ids := make(map[string]bool)
	for listen, s := range config.Listeners(in.Config.Services) {
		router := routers[s.Router(listen)]
		loaded := in.mayHaveLoaded(s, listen, router)
		starting := serves && router != nil && router.RunsHere() && !in.Roles[router.Name].Decided
		here := s.At(listen)
		for i, real := range here.Real {
			untestable := starting || slices.Contains(loaded, real.Address)
			if id := in.Probes.ReachOf(&here, i, listen); id != "" && untestable {
				ids[id] = true
			}
		}
	}
	return ids
}

func (in *Inputs) routersByName() map[string]*config.VRRP {
	routers := in.Routers
	if routers == nil {
		routers = in.Config.Routers()
	}
	byName := make(map[string]*config.VRRP, len(routers))
	for i := range routers {
		byName[routers[i].Name] = &routers[i]
	}
	return byName
}

// unloaded returns the value of State.Unloaded for a table.
func (in *Inputs) unloaded(table ipvsctl.Table) map[string]bool {
	if len(in.Config.OwnServers) == 0 {
		return nil
	}
	routers := make(map[string]bool)
	for _, v := range in.Routers {
		if role := in.Roles[v.Name]; role.Decided && !role.Holds() {
			routers[v.Name] = true
		}
	}
	loaded := make(map[ipvsctl.ServiceKey]bool, len(table))
	for _, s := range table {
		loaded[s.Key] = true
	}
	for listen, s := range config.Listeners(in.Config.Services) {
		if !s.LoadAlways && loaded[ServiceKey(*s, listen)] {
			delete(routers, s.Router(listen))
		}
	}
	return routers
}
