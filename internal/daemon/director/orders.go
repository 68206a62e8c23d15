package director

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// orders holds the operators' orders for real servers.
type orders struct {
	overrides desired.Overrides
	records   desired.Overrides // revoked overrides and maintenance orders, kept for the other directors
	saves     rounds[error]
	unsaved   retry.LastError // why the last save failed; used only by the function that saves runs
}

// set replaces the overrides. It moves revoked ones to records.
func (o *orders) set(next desired.Overrides) {
	all, _ := o.records.Merge(next)
	o.overrides, o.records = all.Split()
}

// all returns all orders.
func (o *orders) all() desired.Overrides { return slices.Concat(o.overrides, o.records) }

// orderBound is how long an order waits for the kernel.
const orderBound = 20 * time.Second

// Order implements api.Backend. It applies an order before it saves it, so that a disk that does
// not answer cannot keep a server in the pool.
func (d *Director) Order(ctx context.Context, order api.Order) (api.Server, error) {
	order.Reason = safetext.Line(order.Reason, api.MaxReason)
	by := api.CallerOf(ctx).String()
	var generation uint64
	var changed bool
	err := d.try(ctx, func() (err error) {
		if d.sharing.keyed() {
			by += " on " + d.config.Node
		}
		now := time.Now()
		order.Stamp = d.orders.all().NextStamp(now)
		var next desired.Overrides
		if next, changed, err = d.orders.overrides.Obey(d.config, order, by, now); err != nil || !changed {
			return err
		}
		d.orders.set(next)
		d.Log.Info("order", "action", order.Action, "service", order.Service, "real", order.Real, "by", by, "reason", order.Reason)
		d.happened(orderEvent(order, by))
		generation = d.update()
		return nil
	})
	if err != nil {
		return api.Server{}, fmt.Errorf("%s: %w", order.Action, err)
	}
	var others []api.Partnership
	if changed {
		if !order.Here {
			others = d.exchangeAll(ctx)
		}
		if err := d.saveOrders(ctx); err != nil {
			return api.Server{}, fmt.Errorf("%s: done, but it will not survive a restart: %w", order.Action, err)
		}
		outcome, err := d.awaitHost(ctx, generation, orderBound)
		if err = errors.Join(err, outcome.TableErr); err != nil {
			return api.Server{}, fmt.Errorf("%s: accepted, but the kernel has not followed: %w", order.Action, err)
		}
	}
	server, err := d.Server(ctx, order.Service, order.Real)
	server.Changed, server.Others = changed, others
	return server, err
}

// Server implements api.Backend.
func (d *Director) Server(ctx context.Context, service, real string) (api.Server, error) {
	var s config.Service
	var r config.Real
	var out api.Server
	err := d.try(ctx, func() (err error) {
		if s, r, err = desired.FindReal(d.config, service, real); err == nil {
			out = api.Server{Service: s.Name, Real: r.String(), Master: desired.HoldsAny(s, r, d.roles.of), Overrides: d.orders.overrides.Of(s.Name, r)}
		}
		return err
	})
	if err != nil {
		return out, err
	}
	live, err := d.readServices(ctx, desired.ServiceKeys(s))
	if err != nil {
		return out, fmt.Errorf("reading the server from the kernel: %w", err)
	}
	count := desired.CountReal(s, r, live)
	out.Loaded, out.Listeners, out.At = count.Dests, len(desired.ListenersOf(s, r)), time.Now()
	out.Weight, out.Active, out.Inactive = count.Weight, count.Active, count.Inactive
	return out, nil
}

func (d *Director) overridesPath() string { return filepath.Join(d.StateDir, "overrides.json") }
func (d *Director) recordsPath() string   { return filepath.Join(d.StateDir, "orders.json") }

// saveBound is how long an operator waits until an order is saved.
const saveBound = 5 * time.Second

// saveOrders saves the orders, and returns when that is done. It must not run on the loop, because a disk may be slow.
func (d *Director) saveOrders(ctx context.Context) error {
	saved, err := d.orders.saves.wait(ctx, saveBound)
	if err != nil {
		return statefile.ErrStuck
	}
	return saved
}

// saveSoon runs saveAll in the background.
func (d *Director) saveSoon() { d.orders.saves.join() }

// saveAll saves the orders, the last change that was confirmed for the pair, the keys for adverts, and the addresses of
// the other directors. Only orders.saves calls it.
func (d *Director) saveAll() error {
	var now, records desired.Overrides
	var confirmed api.Confirmed
	var keys savedKeys
	var directors map[string]location
	if err := d.do(d.background, func() {
		now, records, confirmed, keys = d.orders.overrides, d.orders.records, d.sharing.confirmed, d.advertKeys.saved(d.KeyIsCredential)
		directors = d.beacons.known
	}); err != nil {
		return err // the director ends
	}
	err := errors.Join(
		saveOrRemove(d.recordsPath(), len(records) > 0, records), saveOrRemove(d.overridesPath(), len(now) > 0, now),
		saveOrRemove(d.confirmedPath(), confirmed.Stamp > 0, confirmed),
	)
	if d.orders.unsaved.Record(err) {
		d.Log.Error("cannot save the orders of operators", "error", err)
	}
	if err := saveOrRemove(directorsPath(d.StateDir), len(directors) > 0, directors); err != nil {
		d.Log.Warn("cannot save the addresses of the other directors", "error", err)
	}
	unsaved := saveOrRemove(advertKeysPath(d.StateDir), len(keys.Used) > 0 || keys.Signs != "", keys)
	_ = d.do(d.background, func() { d.advertKeys.unsaved = unsaved }) // readAndRenew tries again
	return err
}

// dropOverrides removes the overrides of services and real servers that are not configured any more. It returns a line of
// text for each removed override.
func (d *Director) dropOverrides() []string {
	kept, dropped := d.orders.overrides.DropUnconfigured(d.config)
	if len(dropped) == 0 {
		return nil
	}
	for _, line := range dropped {
		d.Log.Warn(line)
	}
	d.orders.overrides = kept
	d.saveSoon()
	return dropped
}

// Zero implements api.Backend. Services of other programs keep their counters.
func (d *Director) Zero(ctx context.Context, request api.ZeroRequest) (api.ZeroResult, error) {
	by := api.CallerOf(ctx)
	var services []config.Service
	var names []string
	err := d.do(ctx, func() {
		names = slicesx.Map(d.config.Services, func(s config.Service) string { return s.Name })
		services = slicesx.Filter(d.config.Services, func(s config.Service) bool { return request.Service == "" || request.Service == s.Name })
		if len(services) > 0 {
			d.Log.Info("zero", "service", request.Service, "by", by.String())
			d.happened(journal.Event{Kind: journal.KindOperator, Subject: "zero", To: request.Service, By: by.String()})
		}
	})
	if err == nil && request.Service != "" && len(services) == 0 {
		err = fmt.Errorf("%w: there is no service %q; there are: %s", api.ErrInvalid, request.Service, safetext.List(names))
	}
	result := api.ZeroResult{By: by, Services: []api.ZeroedService{}}
	if err != nil || len(services) == 0 {
		return result, err
	}
	kernel, cancel := context.WithTimeout(ctx, kernelBound)
	defer cancel()
	live, err := d.Host.IPVS().ReadServices(kernel, slices.Concat(slicesx.Map(services, desired.ServiceKeys)...))
	if err != nil {
		return result, fmt.Errorf("reading the counters: %w", err)
	}
	for _, s := range services {
		for _, listen := range s.Listen {
			key := desired.ServiceKey(s, listen)
			zeroed := api.ZeroedService{Service: s.Name, Listen: desired.ListenerName(s, listen)}
			if before, loaded := live.Find(key); loaded {
				zeroed.Before = status.StatsOf(before.Stats)
				if err := d.Host.IPVS().Zero(kernel, key); err != nil && !errors.Is(err, ipvsctl.ErrNoService) {
					zeroed.Problem = err.Error()
				}
			}
			result.Services = append(result.Services, zeroed)
		}
	}
	return result, nil
}
