package director

import (
	"maps"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
)

// A test at a virtual address runs as seldom as once a minute, which is too long for `undrain --wait`. So it is hurried
// while a command asks for its server.
const (
	hurriedEvery = time.Second
	hurryLasts   = 5 * time.Second // after the last request; the command asks twice a second
)

// hurryTest makes a test at a virtual address run often for a while.
func (d *Director) hurryTest(id string, now time.Time) {
	if d.checker.hurried == nil {
		d.checker.hurried = make(map[string]time.Time)
	}
	if _, known := d.checker.hurried[id]; !known {
		d.checker.sent = nil
		d.markStale()
	}
	d.checker.hurried[id] = now.Add(hurryLasts)
}

// endHurry returns the tests that no command waits for to their usual intervals.
func (l *checkerLink) endHurry(now time.Time) {
	before := len(l.hurried)
	maps.DeleteFunc(l.hurried, func(_ string, until time.Time) bool { return now.After(until) })
	if len(l.hurried) < before {
		l.sent = nil
	}
}

// pace shortens the intervals of a target if it is hurried.
func (l *checkerLink) pace(t *healthcheck.Target) {
	if _, hurried := l.hurried[t.ID]; hurried {
		t.Every = hurriedEvery
		t.EveryDown = hurriedEvery
		t.EverySteady = hurriedEvery
	}
}
