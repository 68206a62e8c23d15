package status

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/evidence"
	"github.com/haldir-lb/haldir/internal/daemon/verdict"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// addClients adds what the master of a block knows about its clients, and the loss of one of the block's networks.
func (v *Pair) addClients(r *verdict.Router, block config.VRRP) {
	r.Unwatched = true
	for i := range r.On {
		on, p := &r.On[i], v.alive(r.On[i].Node)
		if on.Master && on.Node == v.Config.Node {
			found := v.Clients[block.Name]
			r.Unwatched, on.Outage, on.Remedy = !found.Serves(), found.Outage, found.Remedy
		}
		if p == nil || on.Node == v.Config.Node {
			continue
		}
		if reported := v.peerRouters(p)[config.RouterName(block.Name, block.Six())]; on.Master {
			r.Unwatched, on.Outage, on.Remedy = !reported.Serves, reported.Outage, "run haldir status on "+on.Node+", which has the next step"
		}
		if name, lost := slicesx.Find(p.Lost, func(name string) bool { return v.needs(block, name) }); lost && p.Config == v.Config.Digest() {
			r.Lost, r.Apart = name, min(on.Node, v.Config.Node)+" and "+max(on.Node, v.Config.Node)
		}
	}
}

// needs reports whether a block, or another member of its sync group, has adverts or addresses on an interface.
func (v *Pair) needs(block config.VRRP, ifname string) bool {
	group := v.Config.GroupOf(block.Name)
	return slices.ContainsFunc(v.Config.VRRP, func(other config.VRRP) bool {
		together := other.Name == block.Name || group != nil && slices.Contains(group.Members, other.Name)
		return together && (other.Interface == ifname || slices.Contains(other.Interfaces(), ifname))
	})
}

// evidence returns the value of api.PairStatus.Evidence.
func (v *Pair) evidence(judged verdict.Verdict, facts verdict.Facts) string {
	if !judged.Served || judged.State == verdict.TwoMasters {
		return ""
	}
	var all evidence.Finding
	for i, block := range v.Config.VRRP {
		all = all.Add(v.Clients[block.Name])
		master, found := slicesx.Find(facts.Routers[i].On, func(on verdict.On) bool { return on.Master && on.Node != v.Config.Node })
		if found && facts.Routers[i].Unwatched && v.Config.KnowsServers(block) {
			all = all.Add(evidence.Finding{Doubt: fmt.Sprintf("whether clients get answers: %s reports no evidence (haldir status there shows why)", master.Node)})
		}
	}
	for _, block := range v.Config.Anycast {
		all = all.Add(v.Clients[block.Name])
	}
	switch {
	case all.Doubt != "":
		return "Not known " + all.Doubt + "."
	case all.Proof != "":
		return fmt.Sprintf("Evidence: %s %v ago.", all.Proof, max(0, v.Now.Sub(all.At)).Round(time.Second))
	}
	return ""
}

// traffic converts what the clients of some servers got. It returns nil if nothing is known.
func (v *View) traffic(s config.Service, o evidence.Outcome, servers ...netip.Addr) *api.TrafficStatus {
	if o == (evidence.Outcome{}) {
		return nil
	}
	out := &api.TrafficStatus{Failed: o.Failed}
	if !o.Completed.IsZero() {
		out.Completed = new(api.Since(o.Completed, v.Now))
	}
	if o.Failed > 0 {
		out.Remedy = evidence.Remedy(s, o, servers...)
	}
	return out
}

// trafficProblems adds the real servers at which the attempts of clients fail.
func trafficProblems(addf func(string, ...any), what string, s api.ServiceStatus) {
	servers, failure := s.Real, "connections of clients did not complete"
	if s.Sorry != nil {
		servers = append(slices.Clip(servers), *s.Sorry)
	}
	if s.Protocol == "udp" {
		failure = "datagrams of clients got no answer"
	}
	for _, r := range servers {
		if r.Traffic.Fails() {
			addf("%s: real server %s: %d %s (remedy: %s)", what, r.Address, r.Traffic.Failed, failure, r.Traffic.Remedy)
		}
	}
}
