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
	// stuckAfter is how long the applier may go without progress before the director stops its own heartbeat, so that
	// the supervisor sees it as hung. It's longer than apply.Timeout, after which the applier abandons a kernel call.
	stuckAfter = apply.Timeout + 5*time.Second
	// maxDelay is how late a VIP announcement may be before Sure suspects a stall and verifies this node's role.
	maxDelay = 100 * time.Millisecond
	// catchUpTime is how long after a stall the director's idea of its roles may still be out of date.
	catchUpTime = time.Second
)

// heartbeat sends the heartbeats for the loop and the applier, and returns the time until the next ones are due. If the
// applier has been busy for longer than desired.ReleaseTimeout, it gets no heartbeat until it's done. That keeps the
// speaker from becoming master while the applier couldn't add the VIPs.
func (d *Director) heartbeat(now time.Time) time.Duration {
	interval := heartbeatInterval(d.index.Interval)
	timeout := interval * 5 / 2
	busy, still := d.host.applier.BusyFor(now)
	if d.missesHeartbeat() { // check first, because the new heartbeat would hide it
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

// heartbeatInterval returns the time between heartbeats, which is a little less than advertInterval, but between
// minHeartbeat and maxHeartbeat. advertInterval is zero if this node sends no adverts.
func heartbeatInterval(advertInterval time.Duration) time.Duration {
	interval := advertInterval * 4 / 5
	if interval == 0 || interval > maxHeartbeat {
		return maxHeartbeat
	}
	return max(interval, minHeartbeat)
}

// missesHeartbeat reports whether the speaker's or the loop's heartbeat is overdue.
func (d *Director) missesHeartbeat() bool {
	return d.Pulse.Late(supervisor.Speaker) > 0 || d.Pulse.Late(supervisor.Director) > 0
}

// Sure blocks until it's safe for this node to announce its VIPs, or ctx is canceled. The ARP announcer calls it before
// each announcement, passing how late that announcement is.
//
// Normally it returns immediately. But after a stall, such as a VM snapshot, another node may have become master, so
// Sure waits until the speaker has reported its roles and the kernel matches them. It checks the heartbeats as well as
// late, because late misses a stall that ended just before the announcement was due.
func (d *Director) Sure(ctx context.Context, late time.Duration) {
	onTime := late < maxDelay && !d.missesHeartbeat()
	stall := d.stalledAt.Load()
	upToDate := stall == nil || time.Since(*stall) > catchUpTime
	if onTime && upToDate {
		return
	}
	for ctx.Err() == nil {
		// The speaker only answers after it has sent all its role changes.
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
