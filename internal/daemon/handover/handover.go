package handover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/resource"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/vrrp"
)

// Offer hands the given virtual routers over in the background and logs the result. It's for handovers that the master
// starts on its own, for example because a unit won't start or a better node is waiting.
func (p *Procedures) Offer(routers []config.VRRP, by peermsg.Initiator) {
	if len(routers) == 0 {
		return
	}
	p.env.Go(func() {
		release, err := p.TakeTurn(p.env.Background)
		if err != nil {
			return
		}
		defer release()
		handovers, err := p.handOver(p.env.Background, routers, by)
		p.env.Log.Info("offered virtual routers to a better node",
			"done", err == nil && allDone(handovers), "result", handovers, "error", err)
	})
}

// PrepareStop moves the given virtual routers' cloud addresses and systemd units off this node before haldir stops. It
// returns when they have moved, when desired.MoveTimeout has passed, or when ctx is done.
func (p *Procedures) PrepareStop(ctx context.Context, routers []config.VRRP) {
	_, _, _, _ = p.leave(ctx, routers, resource.Shutdown) // the node stops anyway
}

// initiatorOf returns the initiator of an operator's handover.
func initiatorOf(force bool) peermsg.Initiator {
	if force {
		return peermsg.ByForce
	}
	return peermsg.ByOperator
}

// handOver hands the given virtual routers over and returns the verified result for each. If the new master doesn't
// answer for a VIP, this node takes that router back where it can.
func (p *Procedures) handOver(ctx context.Context, routers []config.VRRP, by peermsg.Initiator) ([]api.Handover, error) {
	results, lost, err := p.resign(ctx, routers, by)
	if err != nil {
		return results, err
	}
	if len(lost) == 0 {
		return results, nil
	}
	return results, p.takeBack(ctx, lost, results)
}

// resign hands the given virtual routers over and returns the verified result for each. Unlike handOver, it takes
// nothing back. Instead, lost lists the routers that the caller should take back because no host answers for one of
// their VIPs.
func (p *Procedures) resign(
	ctx context.Context, routers []config.VRRP, by peermsg.Initiator,
) (results []api.Handover, lost []config.VRRP, err error) {
	if err := p.awaitSettled(ctx, routers); err != nil {
		return nil, nil, fmt.Errorf("waiting for a successor: %w", err)
	}
	// Copy the connection table before the units stop, because clients have to wait from then on.
	copyErr := p.node.CopyConnections(ctx)
	routers, problems, endLeave, err := p.leave(ctx, routers, resource.Planned)
	defer endLeave()
	if err != nil {
		return nil, nil, fmt.Errorf("preparing the handover: %w", err)
	}
	if len(routers) == 0 {
		return problems, nil, nil
	}

	open, countErr := p.node.CountConnections(ctx, routers)
	began := time.Now()
	if err := p.node.Resign(ctx, namesOf(routers), by); err != nil {
		return nil, nil, fmt.Errorf("handing over: %w", err)
	}
	timeout := Timeout(routers) + desired.AddTimeout + slack
	isOver := func(r desired.Role) bool { return hasEnded(r, began) }
	ended, last, err := p.awaitMoves(ctx, routers, timeout, isOver)
	if err != nil {
		return nil, nil, fmt.Errorf("handing over: %w", err)
	}

	results, lost, err = p.readBack(ctx, routers, last.Roles, began)
	if err != nil {
		return nil, nil, fmt.Errorf("reading back the handover: %w", err)
	}
	for i := range results {
		end := ended[results[i].Router]
		results[i].Took = api.MillisecondsOf(end.Sub(began))
		if results[i].Problem == "" {
			results[i].Connections = last.Lingers.Cut(last.View, &routers[i], open[routers[i].Name])
			results[i].Connections.Uncounted = cmp.Or(textOf(countErr), results[i].Connections.Uncounted)
			results[i].Connections.Uncopied = textOf(copyErr)
		}
	}
	return append(problems, results...), lost, nil
}

// textOf returns err's message, or "" if err is nil.
func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// leave moves the virtual routers' cloud addresses and systemd units off this node, and waits up to desired.MoveTimeout
// for that. It returns the routers that are ready to be handed over, and a problem for each one that has to stay. The
// caller must call endLeave, which is never nil, once the handover is over.
func (p *Procedures) leave(
	ctx context.Context, routers []config.VRRP, cause resource.Cause,
) (ready []config.VRRP, problems []api.Handover, endLeave func(), err error) {
	s, err := p.node.Snapshot(ctx)
	if err != nil {
		return routers, nil, func() {}, err
	}
	if len(s.Resources) == 0 {
		return routers, nil, func() {}, nil
	}
	leave := resource.NewLeave(cause, s.Now)
	blocks := s.MovingWith(routers...)
	if endLeave, err = p.node.Leave(ctx, blocks, leave); err != nil {
		return nil, nil, func() {}, err
	}

	limited, cancel := context.WithDeadline(ctx, leave.Deadline)
	defer cancel()
	_, err = p.await(limited, func(s Snapshot) bool { return s.resourcesMoved(blocks) })
	timedOut := err != nil && ctx.Err() == nil
	if !timedOut || !leave.Refusable() {
		return routers, nil, endLeave, ctx.Err()
	}

	if s, err = p.node.Snapshot(ctx); err != nil {
		return nil, nil, endLeave, err
	}
	for _, v := range routers {
		if why := s.whyStays(v); why != "" {
			problems = append(problems, api.Handover{Router: v.Name, Problem: why + ": this node stays master"})
		} else {
			ready = append(ready, v)
		}
	}
	return ready, problems, endLeave, nil
}

// resourcesMoved reports whether, for all the named [[vrrp]] blocks, the successor has taken the cloud addresses and
// the systemd units have stopped on this node.
func (s *Snapshot) resourcesMoved(blocks []string) bool {
	for _, name := range blocks {
		if r := s.Resources[name]; r.Pending != "" || r.Unstopped != "" {
			return false
		}
	}
	return true
}

// whyStays returns why this node must stay master of v after the time for moving its cloud addresses and systemd units
// has run out, or "" if it can hand over. A master of last resort hands over even if its units haven't stopped.
func (s *Snapshot) whyStays(v config.VRRP) string {
	var pending, unstopped string
	for _, name := range s.MovingWith(v) {
		pending = cmp.Or(pending, s.Resources[name].Pending)
		unstopped = cmp.Or(unstopped, s.Resources[name].Unstopped)
	}
	if s.Priorities[v.Name].LastResort {
		return pending
	}
	return cmp.Or(pending, unstopped)
}

// hasEnded reports whether the role r shows that a handover that started at began is over, successfully or not.
func hasEnded(r desired.Role, began time.Time) bool {
	if r.State == vrrp.Master {
		// If the role dates from exactly began, it's the one that is being handed over, not a return to master.
		return r.Since.After(began)
	}
	releasing := r.State == vrrp.Backup && r.Release.Pending // until the successor has announced the VIPs
	underway := r.State == vrrp.Leaving || releasing
	roleChanged := !r.Since.Before(began)
	return roleChanged && !underway
}

// readBack verifies a handover that started at began, and returns a result for each virtual router. It checks that this
// node is a backup without the VIPs, that the speaker has heard the new master, and that some host has announced the
// VIPs or answers for them. lost lists the routers that this node should take back because no host answers.
func (p *Procedures) readBack(
	ctx context.Context, routers []config.VRRP, roles map[string]desired.Role, began time.Time,
) (results []api.Handover, lost []config.VRRP, err error) {
	state, stateErr := p.node.SpeakerState(ctx)
	addresses, addressErr := p.host.Addresses(ctx)
	s, snapshotErr := p.node.Snapshot(ctx)
	if err := errors.Join(stateErr, addressErr, snapshotErr); err != nil {
		return nil, nil, err
	}
	for _, v := range routers {
		role := roles[v.Name]
		h := api.Handover{Router: v.Name, Problem: whyNotHandedOver(v, role, addresses)}
		for _, r := range state.Routers {
			heardSuccessor := r.Heard != nil && r.Heard.From == role.Master
			if r.Name == v.Name && heardSuccessor {
				h.Node, _ = eligibility.Advertiser(s.View, v.Name, role.Master)
				h.To = api.AddressText(role.Master)
				h.Priority = r.Heard.Priority
				h.Age = api.MillisecondsOf(r.Heard.Age)
			}
		}
		if h.Problem == "" && h.To == "" {
			h.Problem = "no advert of a successor was heard"
		}
		unannounced := s.Announced[v.Name].Before(began)
		if h.Problem == "" && unannounced {
			if address, found := p.unanswered(ctx, v); found {
				h.Problem = fmt.Sprintf("%s became master, but no host answers for %s", successorOf(h), address.Addr())
				if silenceIsOutage(v, address, role.Master) && s.canTakeBack(v, h.Priority) {
					lost = append(lost, v)
				} else {
					h.Problem += s.howToReturn(v, h)
				}
			}
		}
		results = append(results, h)
	}
	return results, lost, nil
}

// whyNotHandedOver returns what went wrong with the handover of v, judging by this node's role and the addresses on its
// interfaces. It returns "" if this node is a backup and has removed the VIPs.
func whyNotHandedOver(v config.VRRP, r desired.Role, present []netif.PresentAddress) string {
	switch {
	case r.State == vrrp.Master && r.Reason == vrrp.ReasonHandoverTimeout:
		return fmt.Sprintf("no other node took over within %v: this node stays master", vrrp.HandoverBound(v.Interval))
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
