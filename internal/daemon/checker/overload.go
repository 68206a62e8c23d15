package checker

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/linux/conntrack"
)

const (
	// rereadAfter is the shortest time between two reads of the conntrack table's size, which matters when many checks
	// fail at once.
	rereadAfter = 100 * time.Millisecond
	// fullFor is how long after the conntrack table was found full it's still blamed for failed checks. The kernel
	// frees many entries at once, so the table may have room again while a check is still waiting for the answer to a
	// dropped packet.
	fullFor = 5 * time.Second
)

// lostPackets lists the reasons for a failed health check that a dropped packet can cause. The other reasons only occur
// if something on the network answers.
var lostPackets = []healthcheck.Reason{
	healthcheck.ReasonTimeout, healthcheck.ReasonProhibited, healthcheck.ReasonExit, healthcheck.ReasonVIP,
}

// overload keeps real servers from being marked down when their checks only fail because this node's conntrack table is
// full, which makes the kernel drop packets.
type overload struct {
	read func() conntrack.Table
	// trackers holds the target IDs of the trackers. They test this node itself, so their failures always count.
	trackers atomic.Pointer[map[string]bool]

	// Only review uses these fields, and it runs in the healthcheck.Runner's loop.
	readAt  time.Time // when the conntrack table's size was last read
	fullAt  time.Time // when the table was last found full
	fullErr error     // describes the table at fullAt; nil if it has never been found full
}

func newOverload() *overload { return &overload{read: conntrack.Read} }

// review turns a real server's failed check into an inconclusive one if a full conntrack table on this node could have
// caused it. Otherwise it returns the failure unchanged.
func (o *overload) review(now time.Time, t healthcheck.Target, failure healthcheck.Result) healthcheck.Result {
	if !slices.Contains(lostPackets, failure.Reason) || o.isTracker(t) {
		return failure
	}
	if now.Sub(o.readAt) >= rereadAfter {
		o.readAt = now
		if err := o.read().Full(); err != nil {
			o.fullErr = err
			o.fullAt = now
		}
	}
	recentlyFull := o.fullErr != nil && now.Sub(o.fullAt) <= fullFor
	if !recentlyFull {
		return failure
	}
	return healthcheck.Result{
		Outcome: healthcheck.Inconclusive,
		Reason:  healthcheck.ReasonResources,
		Detail:  o.fullErr.Error(),
	}
}

func (o *overload) isTracker(t healthcheck.Target) bool {
	trackers := o.trackers.Load()
	return trackers != nil && (*trackers)[t.ID]
}
