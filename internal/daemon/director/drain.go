package director

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/util/problems"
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
	served   served
}

func newDrains() drains {
	return drains{wake: make(chan struct{}, 1), served: served{active: make(map[ipvsctl.ServiceKey]uint32), seen: make(map[ipvsctl.ServiceKey]bool)}}
}

// drainInterval is how often the connections of draining servers are counted.
const drainInterval = 500 * time.Millisecond

var uncounted = problems.Kind{Log: "cannot count the connections of draining servers", Level: slog.LevelWarn, Quiet: true}

// countDraining counts the connections of draining servers, if there are any. It reads the kernel,
// so it must not run on the loop.
func (d *Director) countDraining(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.drains.wake:
		}
		_ = syncx.Sleep(ctx, drainInterval)
		var keys []ipvsctl.ServiceKey
		if d.do(ctx, func() { keys = d.drains.services }) != nil || len(keys) == 0 {
			continue
		}
		syncx.Wake(d.drains.wake)
		live, err := readServices(ctx, d.Host, keys)
		d.env.Problems.Set(uncounted, err)
		_ = d.do(ctx, func() { // even after an error, because a drain also ends at its deadline
			r, v := desired.KernelReading{Live: live, OK: err == nil}, d.view(time.Now())
			d.orders.EndDrains(v, r)
			if d.drains.count(r, v.Now) {
				d.touch()
			}
		})
	}
}

// watch starts to count the connections on which the desired state depends. The argument ordered lists the services in which an operator
// drains a server.
func (s *drains) watch(ordered []ipvsctl.ServiceKey, pools map[ipvsctl.ServiceKey]desired.Pool) {
	removed := slicesx.Map(s.removed, func(p desired.RemovedDest) ipvsctl.ServiceKey { return p.Service.Key })
	s.services = slices.Concat(ordered, removed, s.served.update(pools))
	slices.SortFunc(s.services, ipvsctl.ServiceKey.Compare)
	if s.services = slices.Compact(s.services); len(s.services) > 0 {
		syncx.Wake(s.wake)
	}
}

// count forgets the removed servers that have drained. It reports whether the desired state changes.
func (s *drains) count(r desired.KernelReading, now time.Time) bool {
	before := len(s.removed)
	s.removed = slicesx.Filter(s.removed, func(p desired.RemovedDest) bool { return !r.OK || !p.Drained(r.Live) })
	late := slices.ContainsFunc(s.removed, func(p desired.RemovedDest) bool { return !now.Before(p.Until) })
	return len(s.removed) < before || late || r.OK && s.served.count(r.Live)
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
