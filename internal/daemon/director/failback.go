package director

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// Failback implements api.Backend. This node hands over the routers that prefer another node. It takes
// back the routers that prefer this node, if it has handed them over on request.
func (d *Director) Failback(ctx context.Context) (api.FailoverResult, error) {
	success := journal.Event{Subject: "failback", To: "done"}
	return d.moveRouters(ctx, success, func(result *api.FailoverResult) (theirs, ours []config.VRRP, err error) {
		theirs, ours, result.Handovers = d.misplacedRouters(time.Now())
		if len(theirs)+len(ours)+len(result.Handovers) == 0 {
			result.Refused = "nothing to do: as far as this node can tell, each virtual router is on its preferred node"
		}
		return theirs, ours, nil
	})
}

// preferredNode returns the node with the highest priority for a router, or for the first router of its group. It
// is empty if there is none.
func (d *Director) preferredNode(v config.VRRP) string {
	if group := d.index().groups[v.Group]; v.Group != "" && len(group) > 0 {
		v = *d.index().router(slices.Min(group))
	}
	return desired.Favourite(v.Priorities)
}

// misplacedRouters returns the routers that a failback moves. This node hands over the routers in the list theirs, and
// takes back the routers in the list ours. The result problems lists the routers that cannot move now.
func (d *Director) misplacedRouters(now time.Time) (theirs, ours []config.VRRP, problems []api.Handover) {
	pair := d.pairNow(now).Believing()
	for _, v := range d.index().routers {
		role, preferred := d.roles.of[v.Name], d.preferredNode(v)
		switch {
		case preferred == "":
		case role.State == vrrp.Master && preferred != d.config.Node:
			if why := cmp.Or(whyNoSuccessor(&pair, v, preferred), d.whyOutranked(&pair, v, preferred)); why != "" {
				problems = append(problems, api.Handover{Router: v.Name, Problem: why})
				continue
			}
			theirs = append(theirs, v)
		case preferred != d.config.Node || role.State.Holds():
		case role.Ceded:
			ours = append(ours, v)
		default:
			problems = append(problems, api.Handover{Router: v.Name, Problem: cmp.Or(d.whyNotMaster(v), "another node is master: run haldir failback there")})
		}
	}
	return theirs, ours, problems
}

// whyOutranked returns why another node would not take a router over: its trackers have reduced its priority below
// the priority of this node. It returns an empty string if that is not the case, or if it is unknown.
func (d *Director) whyOutranked(pair *status.Pair, v config.VRRP, node string) string {
	ours := d.tracking.priorities[v.Name].Priority
	for _, p := range pair.Peers {
		theirs, found := slicesx.Find(p.Routers, func(r peer.Router) bool { return r.Name == v.Name })
		if found && p.Node == node && !p.Silent(pair.Now) && theirs.Priority < min(v.Priorities.For(node), ours) {
			return fmt.Sprintf("%s has priority %d now, and this node %d", node, theirs.Priority, ours)
		}
	}
	return ""
}

// whyNotMaster returns why this node is not master of a router that prefers it; empty if that is unknown.
func (d *Director) whyNotMaster(v config.VRRP) string {
	effective := d.tracking.priorities[v.Name]
	if why := desired.Hindrance(d.config, v.Name, d.roles.of, effective); why != "" {
		return "this node cannot take it now: " + why
	}
	if effective.Priority < v.Priority && effective.Why != "" {
		return fmt.Sprintf("this node has priority %d now instead of %d: %s", effective.Priority, v.Priority, effective.Why)
	}
	return ""
}

// reclaim makes this node preempt the master of routers that it has handed over.
func (d *Director) reclaim(ctx context.Context, routers []config.VRRP) ([]api.Handover, error) {
	began, bound := time.Now(), time.Duration(0)
	err := d.do(ctx, func() {
		for _, v := range routers {
			bound = max(bound, vrrp.HandoverBound(v.Interval)+v.PreemptDelay)
			role := d.roles.of[v.Name]
			role.Ceded = false
			d.roles.of[v.Name] = role
		}
		if len(d.units) > 0 { // the master stops its units first
			bound += desired.MoveBound + operationSlack
			d.followRoles(began)
			d.sendToPeers(began)
		}
	})
	if err != nil {
		return nil, err
	}
	taken, _, err := d.moveRoles(ctx, speaker.KindReclaim, routers, bound, func(r desired.Role) bool { return r.State == vrrp.Master })
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return nil, fmt.Errorf("taking over: %w", err)
	}
	return fetch(ctx, d, func() []api.Handover {
		return slicesx.Map(routers, func(v config.VRRP) api.Handover {
			if at, over := taken[v.Name]; over {
				return api.Handover{Router: v.Name, Taken: true, Took: api.Of(at.Sub(began))}
			}
			late := fmt.Sprintf("this node did not become master within %v: run haldir failback on the master", bound)
			return api.Handover{Router: v.Name, Problem: cmp.Or(d.whyNotMaster(v), late)}
		})
	})
}
