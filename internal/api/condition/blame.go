package condition

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

const (
	flagSplitBrain = "split brain"
	flagConflict   = "VIP conflict"
)

// faults says how each cause of the verdict shows on the row that it blames. The level is the worst that it can be.
var faults = map[api.Cause]problem{
	api.CauseMaintenance:     {Degraded, "", "in maintenance"},
	api.CauseStopped:         {Failed, "", "haldir is stopped"},
	api.CauseStarting:        {Degraded, "starting", "waiting for its first checks or for the election"},
	api.CauseTracker:         {Failed, "", "a tracker is down or has no result"},
	api.CauseLeader:          {Degraded, "", "claims to be the leader, but isn't master"},
	api.CauseRealServers:     {Failed, "", "reaches too few real servers"},
	api.CauseTraffic:         {Failed, "", "clients can't connect"},
	api.CauseAnswers:         {Failed, "", "its proxy answers with errors or has a bad certificate"},
	api.CauseResource:        {Failed, "", "a unit or a cloud address isn't ready"},
	api.CauseHost:            {Failed, "", "a problem on its host"},
	api.CauseNetwork:         {Failed, "", "a network problem"},
	api.CauseFirewall:        {Failed, "", "its firewall blocks adverts or clients"},
	api.CauseConfiguration:   {Failed, "", "a config problem"},
	api.CauseSplitBrain:      {Failed, flagSplitBrain, "also holds the VIP"},
	api.CauseAddressConflict: {Failed, flagConflict, "a host outside the pair holds the VIP"},

	// A silent node's own row already shows that. If it has no row, the verdict names the master, which is healthy.
	api.CauseSilent: {},
}

// faultOf treats a cause from a newer release as a failure.
func faultOf(cause api.Cause) problem {
	if p, known := faults[cause]; known {
		return p
	}
	return problem{level: Failed, why: "see the verdict"}
}

// somewhere softens a problem that affects one of several rows, when the status doesn't say which.
func somewhere(p problem) problem {
	return problem{level: min(p.level, Degraded), why: p.why + " (see the verdict for which VIP)"}
}

// blame marks the node that the verdict blames. Some causes, such as a closed port, appear only in the verdict.
func blame(s api.Status, routers [][]Node) {
	pair := s.Pair
	if pair.Cause == "" {
		return
	}
	if pair.Cause == api.CauseLeader && markLeaderless(routers) {
		return
	}

	blamed := make(map[string]bool, len(pair.CauseRouters)) // by block, whose two families look the same
	for _, name := range pair.CauseRouters {
		blamed[config.Block(name)] = true
	}
	for i, nodes := range routers {
		for j, n := range nodes {
			if n.Node != pair.CauseNode || !blamed[config.Block(s.Routers[i].Name)] {
				continue
			}
			p := faultOf(pair.Cause)
			if stillServes(pair, n) {
				p.level = min(p.level, Degraded)
			}
			nodes[j].add(p)
		}
	}
}

// stillServes reports whether the blamed node serves, or may be able to, despite the verdict.
func stillServes(pair api.PairStatus, n Node) bool {
	switch pair.State {
	case api.PairDiffers, api.PairUnknown:
		return true
	case api.PairNotRedundant:
		return n.isMaster()
	}
	return false
}

// markLeaderless marks the replicas of each virtual router that has no leader, and reports whether there was one. The
// verdict names just one replica, but it's no more to blame than the others.
func markLeaderless(routers [][]Node) (found bool) {
	mayLead := func(n Node) bool { return n.State == vrrpstate.Master || n.State == vrrpstate.Backup }
	for _, nodes := range routers {
		if slices.ContainsFunc(nodes, mayLead) {
			continue
		}
		for i := range nodes {
			if nodes[i].Role == roleReplica {
				nodes[i].add(problem{level: Degraded, flag: "no leader"})
				found = true
			}
		}
	}
	return found
}
