package director

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// operationSlack is added to the time that a request waits for the end of its handovers.
const operationSlack = 5 * time.Second

// Failover implements api.Backend. Backups are silent, so only an attempt shows whether one takes over. The
// addresses stay here in the meantime, and a router without a successor remains master. There is no
// attempt if all other nodes report that they cannot take over.
func (d *Director) Failover(ctx context.Context, request api.FailoverRequest) (api.FailoverResult, error) {
	success := journal.Event{Subject: "failover", To: "handed over", Detail: strings.Join(request.Routers, ", ")}
	return d.moveRouters(ctx, success, func(result *api.FailoverResult) (theirs, ours []config.VRRP, err error) {
		theirs, result.Refused, err = d.mastersToHandOver(request.Routers)
		theirs, result.Handovers = d.withSuccessor(theirs)
		return theirs, nil, err
	})
}

// moveRouters handles a request of an operator, and reports its result. The function choose returns the routers that
// this node hands over, and the routers that it takes back. The argument e is the event to record if all routers have
// moved.
func (d *Director) moveRouters(ctx context.Context, e journal.Event, choose func(*api.FailoverResult) (theirs, ours []config.VRRP, err error)) (api.FailoverResult, error) {
	result := api.FailoverResult{By: api.CallerOf(ctx), Handovers: []api.Handover{}}
	done, err := takeTurn(ctx, d.operations, "operation")
	if err != nil {
		return result, err
	}
	defer done()
	var theirs, ours []config.VRRP
	err = d.doUnlessStopping(ctx, func() (err error) {
		theirs, ours, err = choose(&result)
		return err
	})
	if err != nil || result.Refused != "" {
		return result, err
	}
	var given, taken []api.Handover
	if len(theirs) > 0 {
		given, err = d.handOver(ctx, theirs)
	}
	if len(ours) > 0 && err == nil {
		taken, err = d.reclaim(ctx, ours)
	}
	result.Handovers = append(append(result.Handovers, given...), taken...)
	result.Done = err == nil && allDone(result.Handovers)
	switch {
	case ctx.Err() != nil:
		e.To = "interrupted" // the client did not wait for the result
	case !result.Done:
		e.To = "not " + e.To
	}
	e.Kind, e.By = journal.KindOperator, result.By.String()
	d.happened(e)
	d.Log.Info(e.Subject, "by", e.By, "done", result.Done)
	return result, err
}

// doUnlessStopping works like the method try, but fails if the node is stopping.
func (d *Director) doUnlessStopping(ctx context.Context, f func() error) error {
	return d.try(ctx, func() error {
		if d.stopping {
			return errors.New("haldir is stopping")
		}
		return f()
	})
}

// mastersToHandOver returns the routers for which this node is master. If any names are given, it returns only those
// routers. If they cannot be handed over, it returns the reason.
func (d *Director) mastersToHandOver(names []string) (masters []config.VRRP, refused string, err error) {
	x, wanted := d.index(), make(map[string]bool)
	for _, name := range names {
		if x.router(name) == nil && x.byBlock[name] == nil {
			return nil, "", fmt.Errorf("%w: unknown virtual router %q (known: %s)", api.ErrInvalid, name, strings.Join(namesOf(x.routers), ", "))
		}
		wanted[config.Block(name)] = true // the two families of a dual-stack router move together
	}
	masters = slicesx.Filter(x.routers, func(v config.VRRP) bool { return d.isMaster(v) && (len(names) == 0 || wanted[config.Block(v.Name)]) })
	single := namesOf(slicesx.Filter(masters, func(v config.VRRP) bool { return v.Priorities.All == 0 && len(v.Priorities.ByNode) < 2 }))
	switch {
	case len(masters) == 0 && len(names) > 0:
		return nil, fmt.Sprintf("this node is not master of %s: there is nothing to hand over", strings.Join(names, ", ")), nil
	case len(masters) == 0:
		return nil, "this node is master of no virtual router: there is nothing to hand over", nil
	case len(single) > 0:
		return nil, fmt.Sprintf("no other node can take over: the priority of %s lists only this node", strings.Join(single, ", ")), nil
	}
	return masters, "", nil
}

// isMaster reports whether this node is master of a router.
func (d *Director) isMaster(v config.VRRP) bool { return d.roles.of[v.Name].State == vrrp.Master }

func namesOf(routers []config.VRRP) []string {
	return slicesx.Map(routers, func(v config.VRRP) string { return v.Name })
}

// withSuccessor returns the routers that another node might be able to take over, and a problem for each remaining
// router.
func (d *Director) withSuccessor(routers []config.VRRP) (ready []config.VRRP, problems []api.Handover) {
	pair, problems := d.pairNow(time.Now()).Believing(), []api.Handover{}
	for _, v := range routers {
		others := slices.DeleteFunc(v.Priorities.Nodes(), func(node string) bool { return node == d.config.Node })
		if why := whyNoSuccessor(&pair, v, others...); why != "" {
			problems = append(problems, api.Handover{Router: v.Name, Problem: why})
			continue
		}
		ready = append(ready, v)
	}
	return ready, problems
}

// whyNoSuccessor returns why none of the given nodes can take a router over, according to their own reports. The result
// is empty if any of the nodes might be able to take over.
func whyNoSuccessor(pair *status.Pair, v config.VRRP, nodes ...string) string {
	var all []string
	for _, node := range nodes {
		why := pair.Hindrance(node, v)
		incomplete := slices.ContainsFunc(pair.Peers, func(p peer.Peer) bool { return p.Node == node && p.Partial })
		if why == "" || incomplete {
			return ""
		}
		all = append(all, fmt.Sprintf("%s cannot take it now: %s", node, why))
	}
	return strings.Join(all, "; ")
}

// handOver hands routers over, and reads the result back from the speaker, the host and the network.
func (d *Director) handOver(ctx context.Context, routers []config.VRRP) ([]api.Handover, error) {
	defer d.endHandover(routers)
	if err := d.awaitSettled(ctx, routers); err != nil {
		return nil, fmt.Errorf("waiting for a successor: %w", err)
	}
	routers, problems, err := d.prepareHandover(ctx, routers)
	if err != nil {
		return nil, fmt.Errorf("preparing the handover: %w", err)
	}
	if len(routers) == 0 {
		return problems, nil
	}
	began, bound := time.Now(), handoverBound(routers)+desired.ReleaseBound+operationSlack
	ended, roles, err := d.moveRoles(ctx, speaker.KindHandover, routers, bound, func(r desired.Role) bool { return handoverEnded(r, began) })
	if err != nil {
		return nil, fmt.Errorf("handing over: %w", err)
	}
	state, stateErr := d.fetchSpeakerState(ctx)
	addresses, addressErr := d.Host.Addresses(ctx)
	if err := errors.Join(stateErr, addressErr); err != nil {
		return nil, fmt.Errorf("reading back the handover: %w", err)
	}
	for _, v := range routers {
		h := api.Handover{Router: v.Name, Took: api.Of(ended[v.Name].Sub(began))}
		h.Problem = whyNotHandedOver(v, roles[v.Name], addresses)
		if h.Problem == "" {
			h.Problem = d.whyNotAnnounced(ctx, v, began)
		}
		for _, r := range state.Routers {
			if r.Name == v.Name && r.Heard != nil && r.Heard.From == roles[v.Name].Master {
				h.To, h.Priority, h.Age = status.AddressText(r.Heard.From), r.Heard.Priority, api.Of(r.Heard.Age)
			}
		}
		if h.Problem == "" && h.To == "" {
			h.Problem = "no advert of a successor was heard"
		}
		problems = append(problems, h)
	}
	return problems, nil
}

// moveRoles sends the speaker a request to move routers. It waits until the function moved returns true for the role of
// each router, and then until the host is in its desired state. The argument bound limits the wait. The result times
// maps each router to the time at which it moved.
func (d *Director) moveRoles(
	ctx context.Context, request string, routers []config.VRRP, bound time.Duration, moved func(desired.Role) bool,
) (times map[string]time.Time, roles map[string]desired.Role, err error) {
	names := speaker.Handover{Routers: namesOf(routers)}
	if err := d.doUnlessStopping(ctx, func() error { return d.Speaker.Send(request, "", names) }); err != nil {
		return nil, nil, fmt.Errorf("sending a request to the speaker: %w", err)
	}
	bounded, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	times = make(map[string]time.Time)
	roles, err = d.awaitRoles(bounded, func(roles map[string]desired.Role) bool {
		for _, name := range names.Routers {
			if _, done := times[name]; !done && moved(roles[name]) {
				times[name] = time.Now()
			}
		}
		return len(times) == len(routers)
	})
	if err != nil {
		err = fmt.Errorf("waiting for the roles: %w", err)
	}
	return times, roles, err
}

// handoverEnded reports whether a handover that began at the given time has ended, with or without success.
func handoverEnded(r desired.Role, began time.Time) bool {
	releasing := r.State == vrrp.Backup && r.Release.Pending // until the successor has announced the addresses
	return !r.Since.Before(began) && r.State != vrrp.Leaving && !releasing
}

// whyNotHandedOver returns the problem with a handover; empty if the router is a backup without addresses.
func whyNotHandedOver(v config.VRRP, r desired.Role, present []netif.PresentAddress) string {
	switch {
	case r.State == vrrp.Master && r.Reason == vrrp.ReasonHandoverTimeout:
		return fmt.Sprintf("no other director took over within %v: this node stays master", vrrp.HandoverBound(v.Interval))
	case r.State != vrrp.Backup:
		return fmt.Sprintf("this node is %s: %s", r.State, r.Reason)
	}
	for _, p := range present {
		if p.Ours && slices.Contains(v.Addresses, p.Prefix) {
			return fmt.Sprintf("%s is still on %s", p.Prefix, p.Interface)
		}
	}
	return ""
}

// whyNotAnnounced returns a problem if no other host serves the addresses of a router. The result is empty if another
// host has announced the addresses since the given time, or answers for them.
func (d *Director) whyNotAnnounced(ctx context.Context, v config.VRRP, since time.Time) string {
	if announced, err := fetch(ctx, d, func() time.Time { return d.roles.announced(&v, time.Now()) }); err != nil || !announced.Before(since) {
		return ""
	}
	for _, prefix := range v.Addresses {
		who, err := d.Host.Claimants(ctx, v.InterfaceOf(prefix.Addr()), []netip.Addr{prefix.Addr()}, maxQueryTimeout)
		if err == nil && who[prefix.Addr()] == "" {
			return fmt.Sprintf("the other director is master, but no host answers for %s", prefix.Addr())
		}
	}
	return ""
}

// allDone reports whether all handovers have succeeded.
func allDone(all []api.Handover) bool {
	return !slices.ContainsFunc(all, func(h api.Handover) bool { return h.Problem != "" })
}

// awaitRoles waits until done returns true for the roles of this node, and then until the host has followed.
func (d *Director) awaitRoles(ctx context.Context, done func(map[string]desired.Role) bool) (roles map[string]desired.Role, err error) {
	generation := uint64(0)
	err = d.awaitChange(ctx, func() bool {
		roles, generation = maps.Clone(d.roles.of), d.generation
		return done(roles)
	})
	if err == nil {
		_, err = d.applier.Wait(ctx, generation)
	}
	return roles, err
}

// awaitChange waits until done returns true. It calls done on the loop, after each change of a role or a moved address.
func (d *Director) awaitChange(ctx context.Context, done func() bool) error {
	for {
		var changed <-chan struct{}
		over := false
		if err := d.do(ctx, func() { over, changed = done(), d.roles.changed }); err != nil || over {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// handoverBound returns how long the handover of some routers may take.
func handoverBound(routers []config.VRRP) (bound time.Duration) {
	for _, v := range routers {
		bound = max(bound, vrrp.HandoverBound(v.Interval))
	}
	return bound
}
