package apply

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// setLinks creates and removes links with a virtual MAC address. New ones stay down until
// raiseLinks.
func (a *Applier) setLinks(ctx context.Context, w Work, out *Outcome) {
	if len(w.State.Links) == 0 && !a.mayExist.links {
		return
	}
	out.Links, out.LinkErr = a.host.PrepareLinks(ctx, w.State.Links)
	if len(w.State.Links) > len(a.last.State.Links) {
		a.linksAdded = time.Now()
	}
	failed := out.LinkErr != nil || len(out.Links.Failed) > 0
	a.mayExist.links = len(w.State.Links) > 0 || failed
}

// raiseLinks brings the links up. By now the host has everything that it needs to answer for them.
func (a *Applier) raiseLinks(ctx context.Context, w Work, out *Outcome) {
	if len(w.State.Links) == 0 || out.LinkErr != nil {
		return
	}
	result, err := a.host.RaiseLinks(ctx, w.State.Links)
	out.Links.Changed = append(out.Links.Changed, result.Changed...)
	out.Links.Failed = append(out.Links.Failed, result.Failed...)
	out.LinkErr = err
}

// removeAddresses removes the addresses that are no longer desired. It returns the unfinished change, which
// addAddresses continues.
func (a *Applier) removeAddresses(ctx context.Context, w Work, out *Outcome) netif.AddressChange {
	change, err := a.host.ChangeAddresses(ctx, w.State.Addresses, w.State.Attributes, w.State.Senders)
	if err == nil {
		err = change.Remove(ctx)
	}
	out.AddressErr = err
	return change
}

// addAddresses adds new addresses, and announces them as soon as the host can answer for them: each batch immediately,
// or all after their routes. Addresses with virtual links are announced when the links are up.
func (a *Applier) addAddresses(ctx context.Context, w Work, change netif.AddressChange, out *Outcome) {
	hasLinks := len(w.State.Links) > 0
	hasRouting := !w.State.Routing.Empty()
	announceEachBatch := !hasLinks && !hasRouting
	announceAfterRoutes := !hasLinks && hasRouting
	var added, batch []netif.Address
	for out.AddressErr == nil {
		batch, out.AddressErr = change.Add(ctx)
		if len(batch) == 0 {
			break
		}
		added = append(added, batch...)
		if announceEachBatch {
			a.announcements.add(w.State, added)
		}
	}
	if announceAfterRoutes && len(added) > 0 {
		fresh := w.State.Routing.Without(a.last.State.Routing)
		var routed bool
		out.Routing.Added, routed = a.host.AddRouting(ctx, fresh)
		if routed {
			a.announcements.add(w.State, added)
		}
	}
	if out.AddressErr == nil {
		out.Addresses, out.AddressErr = change.Finish(ctx)
	}
	if len(out.Addresses.Reordered) > 0 {
		a.staleSync.Store(true) // a daemon that has started in the meantime sends from a virtual address
	}
}

// To find our routes, the kernel walks those of all programs. So sweeps spend only 1/routingShare of the time on that,
// but pause for at most maxRoutingPause. A deleted route is noticed without a sweep.
const (
	routingShare    = 1000
	maxRoutingPause = time.Minute
)

// setRouting replaces our routes and rules, and records whether any may exist now.
func (a *Applier) setRouting(ctx context.Context, w Work, out *Outcome) {
	if w.State.Routing.Empty() && !a.mayExist.routes {
		return
	}
	began := time.Now()
	settled := w.Generation == a.last.Generation && a.applied.ok()
	if settled && began.Before(a.routingDue) {
		return
	}

	added := out.Routing.Added // the ones that addAddresses has already added
	out.Routing, out.RoutingErr = a.host.SetRouting(ctx, w.State.Routing)
	affordablePause := routingShare * time.Since(began)
	pause := min(affordablePause, maxRoutingPause)
	a.routingDue = began.Add(pause)
	out.Routing.Added = append(added, out.Routing.Added...)
	failed := out.RoutingErr != nil || len(out.Routing.Failed) > 0
	a.mayExist.routes = !w.State.Routing.Empty() || failed
}
