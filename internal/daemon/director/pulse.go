package director

import (
	"cmp"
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
	// stuckAfter is how long the applier may take for one application. The applier abandons a kernel call after
	// apply.Timeout.
	stuckAfter = apply.Timeout + 5*time.Second
	// maxDelay is how late an announcement may be before Sure has to verify the role of this node.
	maxDelay = 100 * time.Millisecond
)

// heartbeat sends the heartbeats of the loop and the applier, and returns when the next ones are due. If the applier
// works longer than desired.ReleaseTimeout, it has no heartbeat until it is done. In that time the speaker does not
// become master, because the applier could not add the addresses.
func (d *Director) heartbeat(now time.Time) time.Duration {
	interval := max(min(cmp.Or(d.index.Interval*4/5, maxHeartbeat), maxHeartbeat), minHeartbeat)
	busy := d.host.applier.BusyFor(now)
	if busy < stuckAfter {
		d.Pulse.Beat(supervisor.Director, interval*5/2)
	}
	if busy < desired.ReleaseTimeout {
		d.Pulse.Beat(supervisor.Applier, interval*5/2)
	}
	return interval
}

// Sure blocks until this node is certain that it may announce its addresses. The announcer calls it before each
// announcement, with the delay of that announcement. After a long delay, another node may be master.
func (d *Director) Sure(ctx context.Context, late time.Duration) {
	if late < maxDelay && d.Pulse.Late(supervisor.Speaker) == 0 {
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
