package condition

import (
	"cmp"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// Node is one node's row in the table of a virtual router.
type Node struct {
	api.NodeRole
	Condition
}

func (n Node) isMaster() bool { return n.State == vrrpstate.Master }

// The roles that aren't VRRP states.
const (
	roleStopped     = "stopped"
	roleMaintenance = "maintenance"
	roleReplica     = "replica"
	roleStarting    = "starting"
	roleIneligible  = "ineligible"
)

// OfRouters returns the rows for each of s.Routers. A row first shows what's known about its own node. If that doesn't
// account for the verdict, the row that the verdict blames is marked too.
func OfRouters(s api.Status) [][]Node {
	unserved := unservedByBlock(s)
	routers := slicesx.Map(s.Routers, func(r api.RouterStatus) []Node {
		return slicesx.Map(r.Nodes, func(n api.NodeRole) Node {
			c := ofRole(n, s.Pair.State)
			c.add(secondMaster(s, r, n))
			c.add(missingVIPs(s, r, n))
			if services := unserved[nodeBlock{n.Node, config.Block(r.Name)}]; len(services) > 0 && !n.Maintenance {
				c.add(problem{level: Failed, why: "reaches too few real servers of " + safetext.List(services)})
			}
			c.add(otherConfig(s, n))
			return Node{n, c}
		})
	})
	blame(s, routers)
	return routers
}

// ofRole returns the condition that follows from a node's state and hindrance.
func ofRole(n api.NodeRole, verdict api.PairState) Condition {
	kind := hindrance.Kind(n.HindranceKind)
	switch {
	case n.State == vrrpstate.Master: // judged below, even in maintenance
	case kind == hindrance.Stopped && !n.Maintenance:
		return Condition{Level: Failed, Role: roleStopped}
	case n.State == vrrpstate.Unknown && n.Silent > 0:
		c := Condition{Level: Failed, Role: string(n.State)}
		c.Why = "silent for " + phrase.Duration(n.Silent.Duration(), phrase.OneUnit)
		if n.Maintenance || verdict == api.PairCutOff { // the silence is expected, or is this node's own fault
			c.Level = Degraded
		}
		return c
	case n.State == vrrpstate.Unknown:
		return Condition{Level: Degraded, Role: string(n.State), Why: n.Hindrance}
	case n.Maintenance:
		return Condition{Level: Degraded, Role: roleMaintenance}
	case kind == hindrance.NotLeader:
		return Condition{Role: roleReplica}
	case n.State == vrrpstate.Init && n.Hindrance == "":
		return Condition{Level: Degraded, Role: roleStarting}
	case n.State == vrrpstate.Init && kind == hindrance.Starting:
		return Condition{Level: Degraded, Role: roleIneligible, Why: n.Hindrance}
	case n.State == vrrpstate.Init:
		return Condition{Level: Failed, Role: roleIneligible, Why: n.Hindrance}
	}

	c := Condition{Role: string(n.State)}
	if n.Hindrance != "" {
		c.add(problem{level: levelOf(kind), why: n.Hindrance})
	}
	if n.Maintenance {
		c.add(problem{level: Degraded, why: "in maintenance"})
	}
	return c
}

// levelOf returns how bad a hindrance is for a node that's still in the election. A kind from a newer release counts as
// a failure.
func levelOf(kind hindrance.Kind) Level {
	if kind.IsWarning() {
		return Degraded
	}
	return Failed
}

// secondMaster reports a master that shares its VIPs with another host.
func secondMaster(s api.Status, r api.RouterStatus, n api.NodeRole) problem {
	if n.State != vrrpstate.Master {
		return problem{}
	}
	rival, found := slicesx.Find(r.Nodes, func(other api.NodeRole) bool {
		return other.Node != n.Node && other.State == vrrpstate.Master
	})
	switch {
	case found:
		return problem{Failed, flagSplitBrain, rival.Node + " is also master"}
	case r.SplitBrain == nil || n.Node != s.Node:
		return problem{}
	case s.Pair.Cause == api.CauseSplitBrain:
		return problem{Failed, flagSplitBrain, r.SplitBrain.With + " also holds the VIP"}
	}
	return problem{Failed, flagConflict, r.SplitBrain.With + " also holds the VIP"}
}

// missingVIPs reports the VIPs that this node should hold as master, but doesn't.
func missingVIPs(s api.Status, r api.RouterStatus, n api.NodeRole) problem {
	if n.Node != s.Node || n.State != vrrpstate.Master {
		return problem{}
	}
	missing := absent(r.Addresses)
	if r.Moved != nil && !r.Moved.Here {
		missing = append(missing, r.Moved.Addresses...)
	}
	if len(missing) == 0 {
		return problem{}
	}
	return problem{level: Failed, why: "doesn't hold " + safetext.List(missing)}
}

// absent returns the addresses that the kernel is known not to have.
func absent(addresses []api.AddressStatus) (missing []string) {
	for _, a := range addresses {
		if a.Present != nil && !*a.Present {
			ip, _, _ := strings.Cut(a.Address, "/")
			missing = append(missing, ip)
		}
	}
	return missing
}

// otherConfig reports another node whose config differs from ours.
func otherConfig(s api.Status, n api.NodeRole) problem {
	differs := func(d api.DirectorStatus) bool { return d.Node == n.Node && !d.Silent && !d.SameConfig }
	if !slices.ContainsFunc(s.Directors, differs) {
		return problem{}
	}
	return problem{level: Degraded, why: "different config"}
}

// nodeBlock identifies a [[vrrp]] block on one node.
type nodeBlock struct{ node, block string }

// unservedByBlock returns the services for which a node reaches too few real servers.
func unservedByBlock(s api.Status) map[nodeBlock][]string {
	unserved := make(map[nodeBlock][]string)
	for _, service := range s.Services {
		add := func(node string) {
			key := nodeBlock{node, config.Block(service.Router)}
			if !slices.Contains(unserved[key], service.Name) {
				unserved[key] = append(unserved[key], service.Name)
			}
		}
		if tooFewServers(s, service) {
			add(s.Node)
		}
		for _, d := range s.Directors {
			if !d.Silent && slices.Contains(d.Unserved, service.Name) {
				add(d.Node)
			}
		}
	}
	return unserved
}

// tooFewServers reports whether this node can't serve a service. Only the master's test at the VIP takes the same path
// as clients do, so a backup that fails it may still be fine.
func tooFewServers(s api.Status, service api.ServiceStatus) bool {
	switch pool := service.Pool; pool.State {
	case api.PoolBelow, api.PoolSorry:
		return true
	case api.PoolPanic:
		return pool.Up < float64(pool.Quorum)
	case api.PoolUnreached:
		holds := func(r api.RouterStatus) bool { return r.Name == service.Router && r.State.Holds() }
		return slices.ContainsFunc(s.Routers, holds)
	}
	return false
}

// OfAnycast returns this node's condition for each of s.Anycast.
func OfAnycast(s api.Status) []Condition {
	planned := s.Maintenance != nil || s.Pair.State == api.PairWithdrawn
	all := slicesx.Map(s.Anycast, func(a api.AnycastStatus) Condition {
		c := Condition{Role: string(a.State)}
		offered := a.State == api.AnycastOffered
		missing := absent(a.Addresses)
		switch {
		case offered && a.Reason == "" && len(missing) == 0: // healthy
		case offered && a.Reason == "":
			c.add(problem{level: Degraded, why: "doesn't hold " + safetext.List(missing)})
		case !offered && (planned || a.State == api.AnycastStarting):
			c.Level = Degraded
			c.Why = a.Reason
		default:
			c.add(problem{level: Failed, why: a.Reason})
		}
		return c
	})

	explained := slices.ContainsFunc(all, func(c Condition) bool { return c.Level == Failed })
	if s.OnlyAnycast() && s.Pair.State == api.PairNotServed && !explained {
		for i := range all {
			p := problem{level: Failed, why: cmp.Or(all[i].Why, faultOf(s.Pair.Cause).why)}
			if len(all) > 1 {
				p = somewhere(p)
			}
			all[i].add(p)
		}
	}
	return all
}
