package handover

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/vrrp"
)

// checksTimeout is how long a command such as haldir failover waits for a newly started node to finish the first health
// checks of its real servers.
const checksTimeout = 5 * time.Second

// judge compares the nodes to decide whether a planned step, such as a failover or maintenance, may move a virtual
// router. It caches the eligibility.Facts because they're slow to compute when there are many routers.
type judge struct {
	*Snapshot
	facts eligibility.Facts
	// force ignores problems that would hurt clients but don't stop a node from becoming master; see
	// hindrance.Hindrance.IsLack.
	force bool
	// rejectSilent rules out a successor that has stopped sending status messages, even though a handover to it might
	// succeed.
	rejectSilent bool
}

// judge returns a judge that compares the nodes in this snapshot for a command without --force.
func (s *Snapshot) judge() judge { return judge{Snapshot: s, facts: s.Inputs.Facts()} }

// judgeWith returns a judge that compares the nodes in this snapshot. If force is set, it accepts a successor that
// would serve clients worse.
func (s *Snapshot) judgeWith(force bool) judge {
	return judge{Snapshot: s, facts: s.Inputs.Facts(), force: force}
}

// withSuccessor splits the given virtual routers into those that another node might be able to take over, and the rest.
// For each of the rest, it returns a result that explains the problem.
func (j judge) withSuccessor(routers []config.VRRP) (ready []config.VRRP, problems []api.Handover) {
	for _, v := range routers {
		var others []string
		for _, member := range j.facts.Router(v.Name).Members {
			if member.Node != j.Config.Node {
				others = append(others, member.Node)
			}
		}
		if refusal := j.checkGiving(v, others...); refusal.Problem != "" {
			problems = append(problems, refusal)
			continue
		}
		ready = append(ready, v)
	}
	return ready, problems
}

// checkGiving checks whether this node can hand v over to any of the named nodes. The result's Problem is empty if
// nothing is known against at least one of them. Otherwise it gives the first objection to each node.
func (j judge) checkGiving(v config.VRRP, nodes ...string) api.Handover {
	refusal := api.Handover{Router: v.Name}
	var all []string
	remedy := ""
	for _, name := range nodes {
		objections := j.ofGroup(v, func(r eligibility.Router) eligibility.Hindrances {
			candidate := r.At(name)
			if j.rejectSilent && j.facts.Hindrances(r, candidate).Has(hindrance.Silent) {
				return eligibility.Hindrances{hindrance.Of(hindrance.Silent)}
			}
			return j.facts.Objections(r, r.At(j.Config.Node), candidate)
		})
		if j.force {
			objections = slices.DeleteFunc(objections, hindrance.Hindrance.IsLack)
		}
		if len(objections) == 0 {
			return api.Handover{Router: v.Name}
		}
		if objections[0].Is(hindrance.NotLeader) {
			remedy = phrase.Remedy("change the leader in the program that chooses it, and the addresses follow")
		}
		onlyLacks := len(objections.Lacks()) == len(objections)
		refusal.NeedsForce = refusal.NeedsForce || onlyLacks
		why := objections[0].Objection()
		all = append(all, fmt.Sprintf("%s cannot take over: %s", name, why))
	}
	refusal.Problem = strings.Join(all, "; ") + remedy
	return refusal
}

// checkTaking checks whether clients might be worse off if this node took v from its current master. The result's
// Problem is empty if they wouldn't. That doesn't guarantee that this node will win the election.
func (j judge) checkTaking(v config.VRRP) api.Handover {
	losses := j.facts.LossesOfTaking(j.MovingWith(v), j.Config.Node)
	r := j.facts.Router(v.Name) // includes the trackers of the whole sync group
	master, _ := r.Master()
	losses = append(losses, j.facts.Risks(r, master, r.At(j.Config.Node))...)
	losses = append(losses, j.ofGroup(v, func(r eligibility.Router) eligibility.Hindrances {
		return j.facts.WorseAnswers(r, r.At(master.Node), r.At(j.Config.Node))
	})...)
	if len(losses) == 0 {
		return api.Handover{Router: v.Name}
	}
	problem := fmt.Sprintf("%s cannot take over: %s", j.Config.Node, losses[0].Objection())
	return api.Handover{Router: v.Name, Problem: problem, NeedsForce: true}
}

// ofGroup calls find for v and then for the other members of its sync group, which move with it, and returns all the
// hindrances found.
func (j judge) ofGroup(v config.VRRP, find func(eligibility.Router) eligibility.Hindrances) eligibility.Hindrances {
	all := find(j.facts.Router(v.Name))
	for _, block := range j.MovingWith(v) {
		if block != config.Block(v.Name) {
			member := j.facts.Router(block)
			all = append(all, find(member)...)
		}
	}
	return all
}

// checkRejoining checks whether it's safe to end maintenance mode. It returns a problem for each virtual router that
// this node would then take from its master but would serve worse.
//
// The check is more lenient once the maintenance period (--for) has expired, because no operator is there to override a
// refusal. In that case only known losses for clients count, and none do if any router needs this node.
func (j judge) checkRejoining() (problems []api.Handover) {
	overdue := j.Maintenance != nil && timex.Reached(j.Maintenance.Until, j.Now)
	if overdue && slices.ContainsFunc(j.Own, j.needsThisNode) {
		return nil
	}
	for _, own := range j.Own {
		master, _ := j.facts.Router(own.Name).Master() // without a master, the priority is zero
		s := j.Situation(own.Name)
		s.Node.State = vrrp.Backup
		s.Node.Ineligible = j.Priorities[own.Name].IneligibleReason()
		s.Order = policy.NoOrder // maintenance cancels any earlier operator command
		s.Master.Priority = master.Priority
		if !policy.Decide(s).Replaces() {
			continue
		}
		router := j.Router(own.Name)
		if overdue && len(j.facts.LossesOfTaking(j.MovingWith(*router), j.Config.Node)) == 0 {
			continue
		}
		if refusal := j.checkTaking(*router); refusal.Problem != "" {
			problems = append(problems, refusal)
		}
	}
	return problems
}

// needsThisNode reports whether a virtual router has no master or a failing one, and this node would win its election.
func (j judge) needsThisNode(own vrrp.RouterConfig) bool {
	master, served := j.facts.Router(own.Name).Master()
	here := j.Priorities[own.Name]
	return (!served || master.Fails()) && here.Eligible && here.Priority > master.Priority
}

// checksPending reports whether any node that could take over a virtual router is still waiting for the first health
// check results of real servers that the master has already checked.
func (j judge) checksPending() bool {
	for _, r := range j.facts.Routers {
		master, served := r.Master()
		if !served {
			continue
		}
		for _, member := range r.Members {
			rejoins := member.Node == j.Config.Node && member.Ineligible.Is(hindrance.Maintenance, hindrance.Stopped)
			isCandidate := member.CanTakeOver || rejoins
			if isCandidate && j.facts.Losses(r, master, member).Has(hindrance.Unchecked) {
				return true
			}
		}
	}
	return false
}

// awaitChecks waits up to checksTimeout until every node that could take over has health check results for its real
// servers, so that the nodes can be compared. Before that, it gets fresh answers from their proxies. It returns a fresh
// snapshot, or s if there was nothing to wait for.
func (p *Procedures) awaitChecks(ctx context.Context, s Snapshot) (Snapshot, error) {
	s, err := p.awaitAnswers(ctx, s)
	if err != nil || !s.judge().checksPending() {
		return s, err
	}
	limited, cancel := context.WithTimeout(ctx, checksTimeout)
	defer cancel()
	_, _ = p.await(limited, func(s Snapshot) bool {
		return s.Stopping || !s.judge().checksPending()
	})
	return p.runningSnapshot(ctx)
}

// WarnOfLosses logs a warning if this node is master of any of the given virtual routers and no other node can take
// them over without clients being worse off. It's for steps that go ahead regardless, such as stopping haldir.
func (p *Procedures) WarnOfLosses(s Snapshot, routers []config.VRRP) {
	j := s.judge()
	j.rejectSilent = true
	masters := slicesx.Filter(routers, s.IsMaster)
	_, problems := j.withSuccessor(masters)
	var causes []string
	names := make(map[string][]string) // router names, by cause
	for _, h := range problems {
		causes = slicesx.Include(causes, h.Problem)
		names[h.Problem] = append(names[h.Problem], h.Router)
	}
	for _, cause := range causes {
		p.env.Log.Warn("giving up the master role, although clients may be worse off",
			"node", s.Config.Node, "router", safetext.List(names[cause]), "cause", cause)
	}
}
