package director

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

const (
	// maxHeartbeat and minHeartbeat limit the time between two heartbeats. A missing heartbeat is noticed after two and
	// a half such intervals.
	maxHeartbeat = 250 * time.Millisecond
	minHeartbeat = 40 * time.Millisecond
	// stuckAfter is how long the applier may work without progress. The applier abandons a kernel call after
	// apply.Timeout.
	stuckAfter = apply.Timeout + 5*time.Second
	// maxDelay is how late an announcement may be before Sure has to verify the role of this node.
	maxDelay = 100 * time.Millisecond
	// catchUpTime is for how long after a stall the roles may be outdated.
	catchUpTime = time.Second
)

// heartbeat sends the heartbeats of the loop and the applier, and returns when the next ones are due. If the applier
// works longer than desired.ReleaseTimeout, it has no heartbeat until it is done. In that time the speaker does not
// become master, because the applier could not add the addresses.
func (d *Director) heartbeat(now time.Time) time.Duration {
	interval := heartbeatInterval(d.index.Interval)
	timeout := interval * 5 / 2
	busy, still := d.host.applier.BusyFor(now)
	if d.missesHeartbeat() { // first, because the next heartbeat hides that
		d.stalledAt.Store(new(time.Now())) // the argument now may be from before the stall
	}
	if still < stuckAfter {
		d.Pulse.Beat(supervisor.Director, timeout)
	}
	if busy < desired.ReleaseTimeout {
		d.Pulse.Beat(supervisor.Applier, timeout)
	}
	return interval
}

// heartbeatInterval returns the time between two heartbeats: a little less than that between two adverts, within
// limits. The argument is zero if this node sends no adverts.
func heartbeatInterval(advertInterval time.Duration) time.Duration {
	interval := advertInterval * 4 / 5
	if interval == 0 || interval > maxHeartbeat {
		return maxHeartbeat
	}
	return max(interval, minHeartbeat)
}

// missesHeartbeat reports whether the heartbeat of the speaker or of the loop is overdue.
func (d *Director) missesHeartbeat() bool {
	return d.Pulse.Late(supervisor.Speaker) > 0 || d.Pulse.Late(supervisor.Director) > 0
}

// Sure blocks until this node is certain that it may announce its addresses. The announcer calls it before each
// announcement, with the delay of that announcement. After a stall, another node may be master. The delay does not show
// a stall that has ended just before the announcement is due, but the heartbeats do.
func (d *Director) Sure(ctx context.Context, late time.Duration) {
	onTime := late < maxDelay && !d.missesHeartbeat()
	stall := d.stalledAt.Load()
	upToDate := stall == nil || time.Since(*stall) > catchUpTime
	if onTime && upToDate {
		return
	}
	for ctx.Err() == nil {
		// The speaker answers after it has sent all changes of its roles.
		_, err := d.speakerState(ctx, speakerTimeout)
		if err == nil {
			_, err = d.awaitHost(ctx)
		}
		if err == nil {
			d.stalledAt.CompareAndSwap(stall, nil)
			return
		}
		d.Log.Warn("not announcing addresses until the role of this node is known", "error", err)
	}
}
