package trace

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// service returns the service in the kernel's IPVS table that matches in.Target. Like the kernel, it tries the exact
// port first and then port 0, which means any port. It ignores firewall-mark services, although the kernel tries those
// first.
func service(in Input) (ipvsctl.LiveService, bool) {
	for _, port := range []uint16{in.Target.Port(), 0} {
		key := ipvsctl.ServiceKey{Protocol: in.Protocol, Address: in.Target.Addr(), Port: port}
		for _, s := range in.Host.Table {
			if s.Key == key {
				return s, true
			}
		}
	}
	return ipvsctl.LiveService{}, false
}

// choose predicts which real server of s gets the client's packet. Like the kernel's ip_vs_in, it looks for an existing
// connection first, then for a persistence template, and only then consults the scheduler.
func choose(in Input, s ipvsctl.LiveService) Choice {
	snat := in.ReplacedSource().IsValid()
	candidates := candidatesOf(s, snat)
	// Without the client's port, this finds any connection of the client.
	existing, connected := slicesx.Find(in.Connections, func(c ipvsctl.Connection) bool {
		samePort := in.Client.Port() == 0 || c.Client.Port() == in.Client.Port()
		sameClient := c.Client.Addr() == in.Client.Addr() && samePort
		sameService := c.Virtual == in.Target && c.Protocol == in.Protocol
		return sameClient && sameService && !c.Template()
	})
	if connected && in.Client.Port() != 0 {
		why := fmt.Sprintf("the connection table has an entry: %s, expires in %s", existing.State, existing.Expires)
		return Choice{Real: existing.Dest, By: "connection", Why: why, Candidates: candidates}
	}
	if t, ok := template(in, s); ok {
		why := fmt.Sprintf("the client is bound to it by persistence, which expires in %s", t.Expires)
		quiescent := func(c Candidate) bool { return c.Real == t.Dest && c.Weight == 0 }
		if slices.ContainsFunc(candidates, quiescent) {
			why += "; weight 0 only keeps new clients away, because expire_quiescent_template is off"
		}
		return Choice{Real: t.Dest, By: "template", Why: why, Candidates: candidates}
	}
	c := schedule(s, candidates)
	if connected {
		c.Why += "; an existing connection of the client goes to " + existing.Dest.String()
	}
	return c
}

// template finds the persistence template, the connection table entry that binds the client or its network to a real
// server of s. Like the kernel, it ignores a template whose server is gone, or has weight 0 while
// expire_quiescent_template is on.
func template(in Input, s ipvsctl.LiveService) (ipvsctl.Connection, bool) {
	prefixLen := in.Client.Addr().BitLen()
	if s.PersistencePrefix != 0 {
		prefixLen = min(prefixLen, int(s.PersistencePrefix))
	}
	network, err := in.Client.Addr().Prefix(prefixLen)
	if err != nil || s.Persistence == 0 {
		return ipvsctl.Connection{}, false
	}
	for _, c := range in.Connections {
		samePort := c.Virtual.Port() == in.Target.Port() || c.Virtual.Port() == 0
		sameService := c.Virtual.Addr() == in.Target.Addr() && samePort
		sameClient := c.Client.Addr() == network.Addr()
		if !c.Template() || !sameService || !sameClient {
			continue
		}
		dest, exists := slicesx.Find(s.Dests, func(d ipvsctl.LiveDest) bool {
			return d.Key.Address == c.Dest.Addr()
		})
		if !exists {
			continue
		}
		quiescent, ok := in.Host.Number("net/ipv4/vs/expire_quiescent_template")
		expiresQuiescent := ok && quiescent != 0
		if expiresQuiescent && dest.Weight == 0 {
			continue
		}
		port := cmp.Or(c.Dest.Port(), dest.Key.Port)
		c.Dest = netip.AddrPortFrom(c.Dest.Addr(), port)
		return c, true
	}
	return ipvsctl.Connection{}, false
}

// candidatesOf returns the real servers of s in the order of s.Dests, noting which ones can't take new connections.
// snat says whether the config uses source NAT for the service.
func candidatesOf(s ipvsctl.LiveService, snat bool) []Candidate {
	var list []Candidate
	for _, d := range s.Dests {
		c := Candidate{
			Real:     netip.AddrPortFrom(d.Key.Address, d.Key.Port),
			Forward:  forwarding.Of(d.Forward),
			Weight:   d.Weight,
			Active:   d.ActiveConns,
			Inactive: d.InactiveConns,
		}
		if snat && d.Forward == ipvsctl.NAT { // IPVS does not know that a rule replaces the source
			c.Forward = forwarding.SNAT
		}
		connections := d.ActiveConns + d.InactiveConns
		switch {
		case d.Weight == 0:
			c.Out = "weight 0"
		case s.Scheduler == "ovf" && int64(d.ActiveConns) > int64(d.Weight):
			c.Out = "it has more active connections than its weight"
		case d.Upper > 0 && connections >= d.Upper:
			c.Out = fmt.Sprintf("it has reached its limit of %d connections", d.Upper)
		}
		list = append(list, c)
	}
	return list
}

// load returns the load and weight by which a scheduler ranks c: the lowest load per weight wins. With lc and wlc, an
// active connection counts as much as 256 inactive ones, while the other schedulers ignore inactive connections. known
// is false for a scheduler whose choice doesn't follow from connection counts and weights alone.
func load(scheduler string, c Candidate) (load, weight uint64, known bool) {
	const activeCost = 256
	connections := activeCost*uint64(c.Active) + uint64(c.Inactive)
	switch scheduler {
	case "lc":
		return connections, 1, true
	case "wlc":
		return connections, uint64(c.Weight), true
	case "sed", "nq":
		return uint64(c.Active) + 1, uint64(c.Weight), true
	case "fo", "ovf": // the highest weight wins
		return 1, uint64(c.Weight), true
	}
	return 0, 0, false
}

// schedule predicts which candidate the service's scheduler picks for a new connection. If there's no way to tell, or
// no server is available, the result's Real is invalid and Why explains it.
func schedule(s ipvsctl.LiveService, candidates []Candidate) Choice {
	eligible := slicesx.Filter(candidates, func(c Candidate) bool { return c.Out == "" })
	choice := Choice{By: "scheduler", Candidates: candidates}
	switch len(eligible) {
	case 0:
		choice.Why = "no real server accepts new connections"
		return choice
	case 1:
		choice.Real = eligible[0].Real
		choice.Why = "it is the only one that accepts new connections"
		return choice
	}
	best, tied := winners(s.Scheduler, eligible)
	switch {
	case hashes[s.Scheduler] != "":
		choice.Why = s.Scheduler + " chooses by a hash of " + hashes[s.Scheduler] + ", which the kernel does not show"
	case best == nil:
		choice.Why = s.Scheduler + " takes turns by weight, and the kernel does not show whose turn it is"
	case tied > 1:
		choice.Why = fmt.Sprintf("%s: %d candidates have the same load, and the kernel takes the first in its list",
			s.Scheduler, tied)
	case s.Scheduler == "fo" || s.Scheduler == "ovf":
		choice.Real = best.Real
		choice.Why = fmt.Sprintf("%s: it has the highest weight (%d)", s.Scheduler, best.Weight)
	default:
		choice.Real = best.Real
		choice.Why = fmt.Sprintf("%s: it has the least load (%d active, %d inactive connections, weight %d)",
			s.Scheduler, best.Active, best.Inactive, best.Weight)
	}
	return choice
}

// hashes maps each hashing scheduler to a description of what it hashes.
var hashes = map[string]string{
	"sh":    "the client's address",
	"dh":    "the destination's address",
	"mh":    "the client's address",
	"lblc":  "the destination's address",
	"lblcr": "the destination's address",
}

// winners returns a candidate with the lowest load per weight, and how many candidates are tied for that. It returns
// nil if the scheduler's choice doesn't follow from connection counts and weights. eligible must not be empty.
func winners(scheduler string, eligible []Candidate) (*Candidate, int) {
	if _, _, known := load(scheduler, eligible[0]); !known {
		return nil, 0
	}
	if scheduler == "nq" { // an idle server comes first
		idle := slicesx.Filter(eligible, func(c Candidate) bool { return c.Active == 0 })
		if len(idle) > 0 {
			return &idle[0], len(idle)
		}
	}
	compare := func(a, b Candidate) int {
		loadA, weightA, _ := load(scheduler, a)
		loadB, weightB, _ := load(scheduler, b)
		// This compares loadA/weightA with loadB/weightB, without the rounding of a division.
		scaledA := loadA * weightB
		scaledB := loadB * weightA
		return cmp.Compare(scaledA, scaledB)
	}
	best := slices.MinFunc(eligible, compare)
	tied := slicesx.Filter(eligible, func(c Candidate) bool { return compare(c, best) == 0 })
	return &best, len(tied)
}
