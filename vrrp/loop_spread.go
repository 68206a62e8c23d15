package vrrp

import (
	"maps"
	"slices"
	"time"
)

// Routers that advertise together also take over together, and the backup needs time to set up each of their VIPs. So a
// Speaker with a large number of routers sends their adverts in several batches, evenly spread over the interval.
const (
	// minBatch is the minimum number of routers per batch of adverts. A smaller batch isn't worth the extra wake-ups.
	minBatch = 128
	// maxBatches is the maximum number of batches per interval.
	maxBatches = 8
)

// spread divides the routers into batches of about the same size, which send their adverts at different points in the
// interval. A sync group stays in one batch.
func (l *loop) spread() {
	l.batches = min(len(l.routers)/minBatch, maxBatches)
	assigned := make(map[*router]bool, len(l.routers))
	for _, name := range slices.Sorted(maps.Keys(l.routers)) {
		first := l.routers[name]
		if assigned[first] {
			continue
		}
		together := []*router{first}
		if first.group != nil {
			together = first.group.routers
		}
		batch := len(assigned) * l.batches / len(l.routers)
		for _, r := range together {
			r.batch = batch
			assigned[r] = true
		}
	}
}

// alignWithBatch reschedules the next advert of a master that has just sent one, so that it goes out with the rest of
// the batch that spread assigned it to.
func (l *loop) alignWithBatch(r *router) {
	if l.batches < 2 {
		return
	}
	offset := r.cfg.Interval / time.Duration(l.batches) * time.Duration(r.batch)
	r.machine.alignAdvert(l.origin.Add(offset))
}

// alignAdvert brings a master's next advert forward to a whole number of intervals after origin. It does nothing if
// that would be too soon after the last advert; the following advert can be aligned instead.
func (m *Machine) alignAdvert(origin time.Time) {
	if m.state != Master || m.deadline.Before(origin) {
		return
	}
	excess := m.deadline.Sub(origin) % m.cfg.Interval
	aligned := m.deadline.Add(-excess)
	if aligned.Sub(m.sentAt) >= answerSpacing {
		m.deadline = aligned
	}
}
