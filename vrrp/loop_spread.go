package vrrp

import (
	"maps"
	"slices"
	"time"
)

// Routers that advertise together also take over together, and a backup needs time for each of their addresses. So a
// speaker with very many routers sends their adverts in several batches, evenly spread over the interval.
const (
	// minBatch is the number of routers for which a further batch is worth its wake-ups.
	minBatch   = 128
	maxBatches = 8
)

// spread assigns the routers to batches of about the same size. A sync group stays in one batch.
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

// alignWithBatch lets a master that has just sent an advert send the next one with its batch.
func (l *loop) alignWithBatch(r *router) {
	if l.batches < 2 {
		return
	}
	offset := r.cfg.Interval / time.Duration(l.batches) * time.Duration(r.batch)
	r.machine.alignAdvert(l.origin.Add(offset))
}

// alignAdvert brings the next advert of a master forward, to a whole number of intervals after a time. It does nothing
// if that is too soon after the last advert; the one after it can then be aligned.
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
