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
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// orderTimeout is how long a request waits for a changed override to reach the kernel.
	orderTimeout = 20 * time.Second
	// saveTimeout is how long a request waits for a changed override to be saved to disk.
	saveTimeout = 5 * time.Second
)

// Order implements api.Backend. It sets or revokes an override (a drain, disable or weight) for one real server, and
// returns the server's state once the kernel has the change. Disabling also works on a server that a reload has removed
// and that's still draining.
func (b backend) Order(ctx context.Context, order api.Order) (api.Server, error) {
	d := b.d
	order.Reason = safetext.Line(order.Reason, api.MaxReason)
	var by string
	var needed bool
	var cut []desired.RemovedDest // the removed servers whose drain this order cuts short
	caller := api.CallerOf(ctx)
	err := d.do(ctx, func() {
		by = d.operator(caller)
		cut, d.drains.removed = desired.Disabled(d.drains.removed, d.index.Config, order)
		if len(cut) > 0 {
			d.record(d.overrides.Note(d.index.Config, order, by))
			d.markStale()
		} else if api.TakesOut(order.Action) {
			request := api.MembersRequest{Service: order.Service, Addresses: []string{order.Real}}
			members, _ := d.members(request) // obey reports an unknown server
			needed = slices.ContainsFunc(members, func(m desired.Member) bool { return m.Needed })
		}
	})
	if err != nil {
		return api.Server{}, fmt.Errorf("%s: %w", order.Action, err)
	}
	if len(cut) > 0 {
		return b.awaitCut(ctx, order, by, cut)
	}
	servers, err := b.obey(ctx, []api.Order{order})
	if err != nil {
		return api.Server{}, fmt.Errorf("%s: %w", order.Action, err)
	}
	servers[0].WasNeeded = needed
	return servers[0], nil
}

// operator returns the name to record as an override's author. With a pair key, overrides are shared between nodes, so
// the name includes this node's.
func (d *Director) operator(caller api.Caller) string {
	if d.pairSync.Keyed() {
		return caller.String() + " on " + d.index.Config.Node
	}
	return caller.String()
}

// obey sets or revokes overrides, shares them with the other nodes unless the orders say Here, and returns each real
// server's resulting state. There must be at least one order, and they may differ only in their service and server.
// They're applied before they're saved, so that a hung disk can't keep a server in the pool.
func (b backend) obey(ctx context.Context, orders []api.Order) ([]api.Server, error) {
	d := b.d
	caller := api.CallerOf(ctx)
	changed := make([]bool, len(orders))
	err := d.doErr(ctx, func() error {
		v := d.view(time.Now())
		for i, order := range orders {
			events, err := d.overrides.Apply(v, order, d.operator(caller))
			if err != nil {
				return err
			}
			changed[i] = len(events) > 0
			for _, e := range events {
				d.record(e)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	var others []api.Partnership
	if !orders[0].Here {
		others = d.pairSync.ExchangeAll(ctx)
	}
	if slices.Contains(changed, true) {
		if err := b.awaitOverrides(ctx); err != nil {
			return nil, err
		}
	}
	servers := make([]api.Server, len(orders))
	for i, order := range orders {
		servers[i], err = b.Server(ctx, order.Service, order.Real)
		if err != nil {
			return nil, err
		}
		servers[i].Changed = changed[i]
		servers[i].Others = others
	}
	return servers, nil
}

// awaitCut finishes an order that disabled a real server which a reload had already removed. It waits for the IPVS
// entries in cut to be deleted, and returns the server's state. by is the order's author.
func (b backend) awaitCut(
	ctx context.Context, order api.Order, by string, cut []desired.RemovedDest,
) (api.Server, error) {
	if err := b.awaitOverrides(ctx); err != nil {
		return api.Server{}, fmt.Errorf("%s: %w", order.Action, err)
	}
	keys := slicesx.Map(cut, func(p desired.RemovedDest) ipvsctl.ServiceKey { return p.Service.Key })
	live, err := readServices(ctx, b.d.Host, keys)
	if err != nil {
		return api.Server{}, fmt.Errorf("reading the server from the kernel: %w", err)
	}
	out := api.Server{
		Service:   order.Service,
		Real:      order.Real,
		Changed:   true,
		Master:    true,
		Listeners: len(cut),
		At:        time.Now(),
	}
	out.Overrides = []api.Override{{What: api.OverrideDisable, By: by, At: out.At, Reason: order.Reason}}
	for _, removed := range cut {
		service, _ := live.Find(removed.Service.Key)
		if dest := desired.FindDest(service, removed.Dest.Key); dest != nil {
			out.Loaded++
			out.Active += dest.ActiveConns
			out.Inactive += dest.InactiveConns
		}
	}
	return out, nil
}

// awaitOverrides waits until the current overrides have been saved to disk and applied to the kernel.
func (b backend) awaitOverrides(ctx context.Context) error {
	saving, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	recordsErr := b.d.files.records.Wait(saving)
	overridesErr := b.d.files.overrides.Wait(saving)
	if err := cmp.Or(recordsErr, overridesErr); err != nil {
		return fmt.Errorf("done, but it will not survive a restart: %w", err)
	}
	ctx, cancel = context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	outcome, err := b.d.awaitHost(ctx)
	if err := errors.Join(err, outcome.TableErr); err != nil {
		return fmt.Errorf("accepted, but the kernel has not followed: %w", err)
	}
	return nil
}

// Server implements api.Backend. It returns a real server's overrides, along with its weight and connection counts from
// the kernel.
func (b backend) Server(ctx context.Context, serviceName, realName string) (api.Server, error) {
	d := b.d
	var service config.Service
	var real config.Real
	var out api.Server
	var keepsClients bool
	err := d.doErr(ctx, func() (err error) {
		service, real, err = desired.FindReal(d.index.Config, serviceName, realName)
		if err != nil {
			return err
		}
		keepsClients = d.index.Config.KeepsClientsAtWeightZero(&service)
		out = api.Server{
			Service:   service.Name,
			Real:      real.String(),
			Name:      real.Name,
			Master:    desired.HoldsAny(service, real, d.roles.byName),
			Overrides: d.overrides.Active().Of(service.Name, real),
		}
		drainsThisServer := func(o desired.Override) bool {
			return o.What == api.OverrideDrain && o.Service == out.Service && o.Real == out.Real
		}
		drain, found := slicesx.Find(d.overrides.Active(), drainsThisServer)
		if found && !out.Master {
			progress, others := d.pairSync.DrainElsewhere(drain)
			*out.Draining() = progress
			out.Others = others
		}
		return nil
	})
	if err != nil {
		return out, err
	}

	live, err := readServices(ctx, d.Host, desired.ServiceKeys(service))
	if err != nil {
		return out, fmt.Errorf("reading the server from the kernel: %w", err)
	}
	count := desired.CountReal(service, real, live)
	out.Loaded = count.Dests
	out.Listeners = len(desired.ListenersOf(service, real))
	out.At = time.Now()
	out.Weight = count.Weight
	out.Active = count.Active
	out.Inactive = count.Inactive
	if keepsClients {
		out.Persistent = count.Templates
	}
	return out, nil
}

// Zero implements api.Backend. It resets the IPVS counters of one configured service, or of all of them. IPVS services
// that don't belong to haldir keep their counters.
func (b backend) Zero(ctx context.Context, request api.ZeroRequest) (api.ZeroResult, error) {
	d := b.d
	by := api.CallerOf(ctx)
	var services []config.Service
	var names []string
	err := d.do(ctx, func() {
		names = slicesx.Map(d.index.Config.Services, func(s config.Service) string { return s.Name })
		services = slicesx.Filter(d.index.Config.Services, func(s config.Service) bool {
			return request.Service == "" || request.Service == s.Name
		})
		if len(services) > 0 {
			d.Log.Info("zero", "service", request.Service, "by", by.String())
			d.record(journal.Event{Kind: journal.KindOperator, Subject: "zero", To: request.Service, By: by.String()})
		}
	})
	result := api.ZeroResult{By: by, Services: []api.ZeroedService{}}
	if err != nil {
		return result, err
	}
	if request.Service != "" && len(services) == 0 {
		return result, fmt.Errorf("%w: there is no service %q; there are: %s",
			api.ErrInvalid, request.Service, safetext.List(names))
	}
	if len(services) == 0 {
		return result, nil
	}

	kernel, cancel := context.WithTimeout(ctx, kernelTimeout)
	defer cancel()
	live, err := d.Host.IPVS().ReadServices(kernel, serviceKeys(services))
	if err != nil {
		return result, fmt.Errorf("reading the counters: %w", err)
	}
	for _, s := range services {
		for _, listen := range s.Listen {
			key := desired.ServiceKey(s, listen)
			zeroed := api.ZeroedService{Service: s.Name, Listen: desired.ListenerName(s, listen)}
			if before, loaded := live.Find(key); loaded {
				zeroed.Before = status.StatsOf(before.Stats)
				err := d.Host.IPVS().Zero(kernel, key)
				if err != nil && !errors.Is(err, ipvsctl.ErrNoService) {
					zeroed.Problem = err.Error()
				}
			}
			result.Services = append(result.Services, zeroed)
		}
	}
	return result, nil
}
