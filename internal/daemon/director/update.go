package director

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// update computes the desired state and passes it to the applier. It returns the generation of that state.
func (d *Director) update() uint64 {
	now := time.Now()
	before := len(d.roles.removed)
	effective := d.roles.effective(d.config)
	if len(d.roles.removed) < before {
		d.configureChecker()
	}
	state, draining, changed := d.inputs(effective, now).ComputeNext(d.desired.Table)
	if changed {
		d.setRemoved(draining)
	}
	d.countConnectionsOf(state.Pools)
	d.reportPools(effective.Services, state.Pools)
	d.desired, d.roles.stale = state, false
	d.notifyServices(d.config.Services)
	d.generation++
	d.roles.wake()
	d.due.update = desired.Earlier(d.updatePriorities(now), state.Next)
	d.applier.Set(apply.Work{
		State: state, Configured: d.ownServices(effective), Generation: d.generation,
		Sync: d.syncDaemons(), Sysctls: d.index().sysctls, Timeouts: desired.Timeouts(d.config),
		Schedulers: d.index().schedulers,
	})
	d.followRoles(now)
	return d.generation
}

// awaitHost waits until the host has the desired state of a generation, at most for bound. It must not run on the loop.
func (d *Director) awaitHost(ctx context.Context, generation uint64, bound time.Duration) (apply.Outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	return d.applier.Wait(ctx, generation)
}

// readServices reads services from the kernel. It must not run on the loop.
func (d *Director) readServices(ctx context.Context, keys []ipvsctl.ServiceKey) (ipvsctl.LiveTable, error) {
	ctx, cancel := context.WithTimeout(ctx, kernelBound)
	defer cancel()
	return d.Host.IPVS().ReadServices(ctx, keys)
}

// ownServices returns the keys of all services that the applier may change.
func (d *Director) ownServices(effective *config.Config) map[ipvsctl.ServiceKey]bool {
	own := make(map[ipvsctl.ServiceKey]bool, len(effective.Services))
	for listen, s := range config.Listeners(effective.Services) {
		own[desired.ServiceKey(*s, listen)] = true
	}
	for _, path := range d.probes.Paths {
		own[path.Key] = true
	}
	for _, p := range d.drains.removed {
		own[p.Service.Key] = true
	}
	return own
}

// reportPools logs each pool whose state has changed, and adds the change to the journal.
func (d *Director) reportPools(services []config.Service, pools map[ipvsctl.ServiceKey]desired.Pool) {
	for listen, s := range config.Listeners(services) {
		key := desired.ServiceKey(*s, listen)
		if before, now := d.desired.Pools[key], pools[key]; before.State != now.State {
			d.Log.Info("pool", "service", s.Name, "listen", listen, "from", before.State, "to", now.State,
				"up", status.Hundredths(now.Up), "of", status.Hundredths(now.All), "quorum", s.Pool.Quorum)
			d.poolHappened(s.Name, listen, before, now)
		}
	}
}

// inputs returns everything that the desired state depends on.
func (d *Director) inputs(c *config.Config, now time.Time) desired.Inputs {
	in := desired.Inputs{
		Config: c, Roles: d.roles.of, Health: d.health.verdicts, Risen: d.health.risen, Pools: d.desired.Pools, Probes: d.probes,
		Served: d.served.seen, Overrides: d.orders.overrides, Removed: d.drains.removed, Directors: d.otherDirectors(now), Now: now,
	}
	if c == d.config {
		in.Routers = d.index().routers
	}
	return in
}
