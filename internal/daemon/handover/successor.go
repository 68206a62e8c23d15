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
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/vrrp"
)

// checksTimeout is how long a planned step waits for a node that has just started to check its real servers.
const checksTimeout = 5 * time.Second

// judge decides whether planned steps may move routers. It holds the facts, which take long to compute for many
// routers.
type judge struct {
	*Snapshot
	facts eligibility.Facts
	// force ignores the lacks, which do not keep a node from taking over.
	force bool
	// rejectSilent rules out a successor that sends no messages, although a handover to it might succeed.
	rejectSilent bool
}

// judge returns a judge for a step that is not forced.
func (s *Snapshot) judge() judge { return judge{Snapshot: s, facts: s.Inputs.Facts()} }

// judgeWith returns a judge for a step that may be forced.
func (s *Snapshot) judgeWith(force bool) judge {
	return judge{Snapshot: s, facts: s.Inputs.Facts(), force: force}
}

// withSuccessor returns the routers that another node might be able to take over, and a problem for each remaining one.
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

// checkGiving returns why none of the given nodes should take a router over from this one. The result has no problem if
// nothing is known against one of them.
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
		why := pairverdict.Objection(objections[0])
		all = append(all, fmt.Sprintf("%s cannot take over: %s", name, why))
	}
	refusal.Problem = strings.Join(all, "; ") + remedy
	return refusal
}

// checkTaking returns what clients might lose if this node took a router from its master. The result has no problem if
// they would lose nothing. Only the election shows whether this node gets the router.
func (j judge) checkTaking(v config.VRRP) api.Handover {
	losses := j.facts.LossesOfTaking(j.MovingWith(v), j.Config.Node)
	r := j.facts.Router(v.Name) // it has the trackers of its whole group
	master, _ := r.Master()
	losses = append(losses, j.facts.Risks(r, master, r.At(j.Config.Node))...)
	if len(losses) == 0 {
		return api.Handover{Router: v.Name}
	}
	problem := fmt.Sprintf("%s cannot take over: %s", j.Config.Node, pairverdict.Objection(losses[0]))
	return api.Handover{Router: v.Name, Problem: problem, NeedsForce: true}
}

// ofGroup collects the hindrances of a router, and then those of the rest of its sync group, which moves with it.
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

// checkRejoining returns a problem for each router that this node is meant to take from its master after a maintenance,
// but would serve worse. Once the time of the maintenance is over, no operator waits to override a refusal. Then only
// a known loss counts, and only while no router needs this node.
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
		s.Order = policy.NoOrder // a maintenance ends it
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

// needsThisNode reports whether a router has no master or a failing one, and this node would win its election.
func (j judge) needsThisNode(own vrrp.RouterConfig) bool {
	master, served := j.facts.Router(own.Name).Master()
	here := j.Priorities[own.Name]
	return (!served || master.Fails()) && here.Eligible && here.Priority > master.Priority
}

// checksPending reports whether a node that could take a router over has yet to check real servers that the master has
// checked.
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

// awaitChecks returns the state of the node once all candidates have checked their real servers, or after
// checksTimeout.
func (p *Procedures) awaitChecks(ctx context.Context, s Snapshot) (Snapshot, error) {
	if !s.judge().checksPending() {
		return s, nil
	}
	limited, cancel := context.WithTimeout(ctx, checksTimeout)
	defer cancel()
	_, _ = p.await(limited, func(s Snapshot) bool {
		return s.Stopping || !s.judge().checksPending()
	})
	return p.runningSnapshot(ctx)
}

// WarnOfLosses logs a warning for each router of this master that no other node can take over without loss. It is for a
// step that goes ahead all the same, such as a stop.
func (p *Procedures) WarnOfLosses(s Snapshot, routers []config.VRRP) {
	j := s.judge()
	j.rejectSilent = true
	masters := slicesx.Filter(routers, s.IsMaster)
	_, problems := j.withSuccessor(masters)
	var causes []string
	names := make(map[string][]string) // by cause
	for _, h := range problems {
		causes = slicesx.Include(causes, h.Problem)
		names[h.Problem] = append(names[h.Problem], h.Router)
	}
	for _, cause := range causes {
		p.env.Log.Warn("giving up the master role, although clients may be worse off",
			"node", s.Config.Node, "router", safetext.List(names[cause]), "cause", cause)
	}
}
