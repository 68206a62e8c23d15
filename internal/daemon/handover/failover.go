package handover

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Failover implements api.Backend. It hands over the requested virtual routers, or all that this node is master of.
//
// VRRP backups send no adverts, so the only way to find out whether one will take over is to try. This node keeps the
// VIPs in the meantime, and stays master of any router that finds no successor. It doesn't try at all if every other
// node reports that it can't take over or, unless the request is forced, that it would serve clients worse.
func (p *Procedures) Failover(ctx context.Context, request api.FailoverRequest) (api.FailoverResult, error) {
	if err := validateLinger(request.Linger); err != nil {
		return api.FailoverResult{}, err
	}
	success := journal.Event{
		Subject: "failover",
		To:      "handed over",
		Detail:  strings.Join(request.Routers, ", "),
	}
	if request.Shutdown {
		success.By = byShutdown
	}
	force := request.Force || request.Shutdown
	// Only errors that the status already shows cancel the linger. A brief overload mustn't cut connections by surprise.
	before, err := p.runningSnapshot(ctx)
	if err != nil {
		return api.FailoverResult{}, err
	}
	return p.carryOut(ctx, success, force, func(s *Snapshot) (plan, error) {
		masters, refused, err := s.mastersToHandOver(request.Routers)
		if err != nil {
			return plan{}, err
		}
		j := s.judgeWith(force)
		ready, problems := j.withSuccessor(masters)
		if force {
			p.WarnOfLosses(*s, ready)
		}
		chosen := plan{give: ready, problems: problems, refused: refused, shutdown: request.Shutdown, linger: request.Linger}
		if !request.Shutdown { // a reboot doesn't wait for the other node to confirm an order
			chosen.failing = j.answeringWithErrors(before.judge().answeringWithErrors(ready))
		}
		return chosen, nil
	})
}

// byShutdown is what the journal shows instead of the caller's name when a host shutdown causes the failover.
const byShutdown = "a reboot or shutdown of the host"

// plan lists the virtual routers that a failover or failback command is going to move, and those that it can't.
type plan struct {
	give, take []config.VRRP     // the routers to hand over, and the routers to take from their master
	problems   []api.Handover    // one for each router that can't move right now
	refused    string            // if set, why the whole command is refused
	shutdown   bool              // the host is shutting down, so this node must not take anything back
	linger     *api.Milliseconds // replaces the configured linger, unless it's nil
	failing    []config.VRRP     // those in give whose proxy answers with errors, which by default don't linger
}

// carryOut runs a failover or failback command. It waits for other operations to finish, calls choose to decide what to
// move, moves it, and records the outcome. event is the journal entry for complete success, which carryOut rewords if
// the command fails or is interrupted. With force, it doesn't wait for health checks first.
func (p *Procedures) carryOut(
	ctx context.Context, event journal.Event, force bool, choose func(*Snapshot) (plan, error),
) (api.FailoverResult, error) {
	result := api.FailoverResult{By: api.CallerOf(ctx), Handovers: []api.Handover{}}
	release, err := p.TakeTurn(ctx)
	if err != nil {
		return result, err
	}
	defer release()
	s, err := p.runningSnapshot(ctx)
	if err == nil && !force {
		s, err = p.awaitChecks(ctx, s)
	}
	if err != nil {
		return result, err
	}

	plan, err := choose(&s)
	if err != nil {
		return result, err
	}
	if plan.refused != "" {
		result.Refused = plan.refused
		return result, nil
	}
	endOrder, err := p.orderPlannedLinger(ctx, &s, plan)
	if err != nil {
		return result, err
	}
	defer endOrder()
	event.By = cmp.Or(event.By, result.By.String())
	defer p.announce(command{journal.Request{Command: event.Subject, By: event.By}, len(plan.take) > 0})()
	var given, taken []api.Handover
	if len(plan.give) > 0 {
		given, err = p.give(ctx, plan, force)
	}
	if len(plan.take) > 0 && err == nil {
		taken, err = p.preempt(ctx, plan.take, s.Resources)
		if plan.linger != nil {
			p.awaitYielded(ctx, plan.take)
		}
	}
	result.Handovers = append(result.Handovers, slices.Concat(plan.problems, given, taken)...)
	result.Done = err == nil && allDone(result.Handovers)

	switch {
	case ctx.Err() != nil:
		event.To = "interrupted" // the client did not wait for the result
	case !result.Done:
		event.To = "not " + event.To
	}
	event.Kind = journal.KindOperator
	p.env.Record(event)
	p.env.Log.Info(event.Subject, "by", event.By, "done", result.Done)
	return result, err
}

// give hands over the virtual routers in plan.give. Unless the host is shutting down, it marks the results of those
// that prefer this node as awaiting a failback.
func (p *Procedures) give(ctx context.Context, plan plan, force bool) ([]api.Handover, error) {
	if plan.shutdown {
		results, _, err := p.resign(ctx, plan.give, peermsg.ByShutdown)
		return results, err
	}
	results, err := p.handOver(ctx, plan.give, initiatorOf(force))
	if err != nil {
		return nil, err
	}
	s, err := p.node.Snapshot(ctx)
	if err != nil {
		return results, err
	}
	for i, h := range results {
		v := s.Router(h.Router)
		handedOver := h.Problem == "" && v != nil
		results[i].AwaitsFailback = handedOver && s.preferredNode(*v) == s.Config.Node
	}
	return results, nil
}

// onlyAnycast is the reason to refuse a failover or a failback on a node without virtual routers.
var onlyAnycast = "this node has only anycast addresses, which have no master" +
	phrase.Remedy("haldir maintenance on withdraws them")

// mastersToHandOver returns the virtual routers that this node is master of, limited to the given router or block names
// if there are any. If there's nothing to hand over, or a router is configured on this node only, refused says so
// instead. An unknown name is an error.
func (s *Snapshot) mastersToHandOver(names []string) (masters []config.VRRP, refused string, err error) {
	routers, err := s.named(names)
	if err != nil {
		return nil, "", err
	}
	masters = slicesx.Filter(routers, s.IsMaster)
	onOneNode := func(v config.VRRP) bool {
		return v.Priorities.All == 0 && len(v.Priorities.ByNode) < 2
	}
	single := namesOf(slicesx.Filter(masters, onOneNode))
	switch {
	case len(masters) == 0 && len(names) > 0:
		where := s.whereToHandOver(routers)
		return nil, "this node is not master of " + strings.Join(names, ", ") + where, nil
	case len(s.Routers) == 0:
		return nil, onlyAnycast, nil
	case len(masters) == 0:
		return nil, "this node is master of no virtual router" + s.whereToHandOver(s.Routers), nil
	case len(single) > 0:
		return nil, fmt.Sprintf("no other node can take over: the priority of %s lists only this node",
			strings.Join(single, ", ")), nil
	}
	return masters, "", nil
}

// named returns the virtual routers with the given router or block names, or all of them if there are no names. An
// unknown name is an error.
func (s *Snapshot) named(names []string) ([]config.VRRP, error) {
	wanted := make(map[string]bool)
	for _, name := range names {
		known := s.Router(name) != nil || s.ByBlock[name] != nil
		switch {
		case known:
		case slices.Contains(s.Nodes, name):
			return nil, fmt.Errorf("%w: %s is a node, not a virtual router: "+
				"run haldir failover on the master, without a name", api.ErrInvalid, name)
		default:
			return nil, fmt.Errorf("%w: unknown virtual router %q (known: %s)",
				api.ErrInvalid, name, strings.Join(namesOf(s.Routers), ", "))
		}
		wanted[config.Block(name)] = true // the two families of a dual-stack router move together
	}
	isWanted := func(v config.VRRP) bool { return len(names) == 0 || wanted[config.Block(v.Name)] }
	return slicesx.Filter(s.Routers, isWanted), nil
}
