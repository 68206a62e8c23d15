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
)

// heartbeat sends the heartbeats of the loop and the applier, and returns when the next ones are due. If the applier
// works longer than desired.ReleaseTimeout, it has no heartbeat until it is done. In that time the speaker does not
// become master, because the applier could not add the addresses.
func (d *Director) heartbeat(now time.Time) time.Duration {
	interval := heartbeatInterval(d.index.Interval)
	timeout := interval * 5 / 2
	busy, still := d.host.applier.BusyFor(now)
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

// Sure blocks until this node is certain that it may announce its addresses. The announcer calls it before each
// announcement, with the delay of that announcement. After a long delay, another node may be master.
func (d *Director) Sure(ctx context.Context, late time.Duration) {
	onTime := late < maxDelay && d.Pulse.Late(supervisor.Speaker) == 0
	if onTime {
		return
	}
	for ctx.Err() == nil {
		// The speaker answers after it has sent all changes of its roles.
		_, err := d.speakerState(ctx, speakerTimeout)
		if err == nil {
			_, err = d.awaitHost(ctx)
		}
		if err == nil {
			return
		}
		d.Log.Warn("not announcing addresses until the role of this node is known", "error", err)
	}
}
