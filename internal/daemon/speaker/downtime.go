package speaker

import (
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// downtime measures how long the node sent no adverts when the speaker was replaced, from the previous speaker's exit
// until its virtual routers are running again. That includes starting this process and waiting for the director. Only
// the loop that sends the adverts may call await and record.
type downtime struct {
	began   time.Time       // when the previous speaker exited; zero if unknown
	waiting map[string]bool // the virtual routers that aren't running again yet, by name
	longest atomic.Int64    // the longest downtime of any virtual router so far, as a time.Duration
}

// newDowntime starts measuring, given that the previous speaker has been gone for lasted as of now. If lasted is zero,
// there's nothing to measure.
func newDowntime(lasted time.Duration, now time.Time) *downtime {
	d := &downtime{waiting: map[string]bool{}}
	if lasted > 0 {
		d.began = now.Add(-lasted)
	}
	return d
}

// await takes the previous speaker's last states, and notes the virtual routers that were running as the ones to wait
// for.
func (d *downtime) await(previous map[string]vrrp.Resume) {
	for name, role := range previous {
		if role.State != vrrp.Init && !d.began.IsZero() {
			d.waiting[name] = true
		}
	}
}

// record notes that a virtual router has had a state change, which ends its downtime if it's the first. By then, a
// master has sent its advert.
func (d *downtime) record(router string, now time.Time) {
	if d.waiting[router] {
		delete(d.waiting, router)
		d.longest.Store(int64(now.Sub(d.began)))
	}
}

func (d *downtime) duration() time.Duration { return time.Duration(d.longest.Load()) }
