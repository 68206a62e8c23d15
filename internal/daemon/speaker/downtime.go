package speaker

import (
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// downtime measures the time from the end of the previous speaker until its routers run again. That includes the start
// of this process, and its wait for the director. Only the loop that sends the adverts calls await and record.
type downtime struct {
	began   time.Time       // when the previous speaker ended; zero if that is unknown
	waiting map[string]bool // the routers that do not run yet, by name
	longest atomic.Int64
}

// newDowntime returns a downtime that has lasted for some time at now. Zero means that there is nothing to measure.
func newDowntime(lasted time.Duration, now time.Time) *downtime {
	d := &downtime{waiting: map[string]bool{}}
	if lasted > 0 {
		d.began = now.Add(-lasted)
	}
	return d
}

// await adds the routers that the previous speaker was running.
func (d *downtime) await(previous map[string]vrrp.Resume) {
	for name, role := range previous {
		if role.State != vrrp.Init && !d.began.IsZero() {
			d.waiting[name] = true
		}
	}
}

// record ends the wait for a router at its first transition. A master has sent its advert by then.
func (d *downtime) record(router string, now time.Time) {
	if d.waiting[router] {
		delete(d.waiting, router)
		d.longest.Store(int64(now.Sub(d.began)))
	}
}

func (d *downtime) duration() time.Duration { return time.Duration(d.longest.Load()) }
