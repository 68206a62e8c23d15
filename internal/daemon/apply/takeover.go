package apply

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// setLinks creates and removes the interfaces that carry virtual MAC addresses. New ones stay down until raiseLinks.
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

// raiseLinks brings up the interfaces that carry virtual MAC addresses. Call it only once the host has the VIPs,
// services and routes that it needs to handle their traffic.
func (a *Applier) raiseLinks(ctx context.Context, w Work, out *Outcome) {
	if len(w.State.Links) == 0 || out.LinkErr != nil {
		return
	}
	result, err := a.host.RaiseLinks(ctx, w.State.Links)
	out.Links.Changed = append(out.Links.Changed, result.Changed...)
	out.Links.Failed = append(out.Links.Failed, result.Failed...)
	out.LinkErr = err
}

// removeAddresses removes the VIPs that are no longer desired. It returns the unfinished change for addAddresses to
// complete.
func (a *Applier) removeAddresses(ctx context.Context, w Work, out *Outcome) netif.AddressChange {
	change, err := a.host.ChangeAddresses(ctx, w.State.Addresses, w.State.Attributes, w.State.Senders)
	if err == nil {
		err = change.Remove(ctx)
	}
	out.AddressErr = err
	return change
}

// addAddresses adds the missing VIPs in batches, and announces them as soon as the host can serve them. Normally that's
// right after each batch. If the desired state has routes, it's after the new routes have been added. If it has virtual
// MAC interfaces, announcing is left to the caller, which first brings them up.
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
		a.staleSync.Store(true) // a sync daemon that started before the reordering is sending from a VIP
	}
}

// To list haldir's routes, the kernel has to walk every program's routes, which can be slow. Sweeps therefore spend
// only 1/routingShare of the time on it, but never wait longer than maxRoutingPause between two reads. A deleted route
// is noticed without a sweep.
const (
	routingShare    = 1000
	maxRoutingPause = time.Minute
)

// setRouting replaces haldir's routes and routing rules with those in w, and stores the result in out. If w was already
// applied successfully, it does nothing until routingDue.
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
