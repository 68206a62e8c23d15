package director

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// drains owns the real servers that get no new connections and wait for the end of the open ones.
type drains struct {
	removed []desired.RemovedDest // draining servers that are no longer in the configuration
	// services are the services whose connections countDraining counts. A value on the channel wake starts the next
	// count.
	services []ipvsctl.ServiceKey
	wake     chan struct{}
}

// drainEvery is how often the connections of draining servers are counted.
const drainEvery = 500 * time.Millisecond

// countDraining counts the connections of draining servers, if there are any. It reads the kernel,
// so it must not run on the loop.
func (d *Director) countDraining(ctx context.Context) {
	var last retry.LastError
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.drains.wake:
		}
		_ = syncx.Sleep(ctx, drainEvery)
		keys, _ := fetch(ctx, d, func() []ipvsctl.ServiceKey { return d.drains.services })
		if len(keys) == 0 {
			continue
		}
		syncx.Wake(d.drains.wake)
		live, err := d.readServices(ctx, keys)
		if err != nil && last.Record(err) {
			d.Log.Warn("cannot count the connections of draining servers", "error", err)
		}
		// Call handleCounts even after a read error, because a drain also ends at its deadline.
		_ = d.do(ctx, func() { d.handleCounts(desired.KernelReading{Live: live, OK: err == nil}, time.Now()) })
	}
}

// countConnectionsOf starts to count the connections on which the desired state depends.
func (d *Director) countConnectionsOf(pools map[ipvsctl.ServiceKey]desired.Pool) {
	d.drains.services = append(d.drainingServices(), d.served.update(pools)...)
	if len(d.drains.services) > 0 {
		syncx.Wake(d.drains.wake)
	}
}

// handleCounts ends the drains that are over.
func (d *Director) handleCounts(r desired.KernelReading, now time.Time) {
	next, changed := d.orders.overrides.EndDrains(d.config, r, d.roles.of, now)
	for i, o := range next {
		if o != d.orders.overrides[i] {
			d.Log.Info("drained", "service", o.Service, "real", o.Real, "connections_left", o.Left, "took", now.Sub(o.At).Round(time.Millisecond))
		}
	}
	if changed {
		d.orders.overrides = next
		d.saveSoon()
	}
	removed := slicesx.Filter(d.drains.removed, func(p desired.RemovedDest) bool { return !r.OK || !p.Drained(r.Live) })
	over := len(removed) < len(d.drains.removed)
	if over {
		d.setRemoved(removed)
	}
	late := slices.ContainsFunc(removed, func(p desired.RemovedDest) bool { return !now.Before(p.Until) })
	if changed || over || late || r.OK && d.served.count(r.Live) {
		d.update()
	}
}

// setRemoved replaces the list of draining servers that are no longer in the configuration. It saves the list,
// so that their drains continue after a crash of the director process.
func (d *Director) setRemoved(removed []desired.RemovedDest) {
	before := len(d.drains.removed)
	d.drains.removed = removed
	if before == 0 && len(removed) == 0 {
		return
	}
	if err := saveOrRemove(d.removedPath(), len(removed) > 0, removed); err != nil {
		d.Log.Error("cannot save which removed servers still drain", "error", err)
	}
}

func (d *Director) removedPath() string { return filepath.Join(d.RunDir, "leaving.json") }

// drainingServices returns the services with draining servers.
func (d *Director) drainingServices() []ipvsctl.ServiceKey {
	keys := slicesx.Map(d.drains.removed, func(p desired.RemovedDest) ipvsctl.ServiceKey { return p.Service.Key })
	for _, o := range d.orders.overrides {
		if o.What == api.OverrideDrain && o.Ended.IsZero() {
			if s, _, err := desired.FindReal(d.config, o.Service, o.Real); err == nil {
				keys = append(keys, desired.ServiceKeys(s)...)
			}
		}
	}
	slices.SortFunc(keys, ipvsctl.ServiceKey.Compare)
	return slices.Compact(keys)
}

// served finds services that work for clients although the checks at their virtual address fail. IPVS counts a
// connection as active only after the client has received an answer. So if the number of active connections
// grows, only the path of the checks is broken.
type served struct {
	active map[ipvsctl.ServiceKey]uint32 // the last number of active connections
	seen   map[ipvsctl.ServiceKey]bool   // clients have got answers
}

// update returns the services whose connections have to be counted. It forgets services that the checks reach again.
func (s *served) update(pools map[ipvsctl.ServiceKey]desired.Pool) (keys []ipvsctl.ServiceKey) {
	maps.DeleteFunc(s.seen, func(key ipvsctl.ServiceKey, _ bool) bool { return !pools[key].Unreached })
	maps.DeleteFunc(s.active, func(key ipvsctl.ServiceKey, _ uint32) bool { return !pools[key].Unreached })
	for key, pool := range pools {
		if pool.Unreached && !s.seen[key] {
			keys = append(keys, key)
			if _, begun := s.active[key]; !begun {
				s.active[key] = ^uint32(0) // the first count must not look like an increase
			}
		}
	}
	return keys
}

// count compares the number of active connections in the kernel with the number at the last call. It reports whether
// any service shows its first increase.
func (s *served) count(live ipvsctl.LiveTable) (found bool) {
	for key, before := range s.active {
		service, loaded := live.Find(key)
		if !loaded || s.seen[key] {
			continue
		}
		now := uint32(0)
		for _, dest := range service.Dests {
			now += dest.ActiveConns
		}
		s.active[key] = now
		if now > before {
			s.seen[key], found = true, true
		}
	}
	return found
}
