package director

import (
	"maps"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
)

// The automatic test of whether a real server answers at the VIP may run as rarely as once a minute, which is too slow
// for `undrain --wait`. So while a command keeps asking about that server, the test runs every hurriedEvery. The
// same goes for a new server that's waiting for its test; see desired.Newcomers.
const (
	hurriedEvery = time.Second
	hurryLasts   = 5 * time.Second // counted from the last request; the command asks twice a second
)

// hurryTest makes the health check with this target ID run every hurriedEvery, until hurryLasts from now.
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

// endHurry returns the checks that hurryTest sped up to their usual intervals, once no command is asking about them.
func (l *checkerLink) endHurry(now time.Time) {
	before := len(l.hurried)
	maps.DeleteFunc(l.hurried, func(_ string, until time.Time) bool { return now.After(until) })
	if len(l.hurried) < before {
		l.sent = nil
	}
}

// pace shortens t's check intervals if hurryTest has asked for that.
func (l *checkerLink) pace(t *healthcheck.Target) {
	if _, hurried := l.hurried[t.ID]; hurried {
		t.Every = hurriedEvery
		t.EveryDown = hurriedEvery
		t.EverySteady = hurriedEvery
	}
}
