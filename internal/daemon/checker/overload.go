package checker

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/linux/conntrack"
)

const (
	// rereadAfter limits how often the size of the table is read when many checks fail.
	rereadAfter = 100 * time.Millisecond
	// fullFor is how long a full table explains lost packets. The kernel frees many entries at once, perhaps while a
	// check still waits for the answer to a packet that it dropped.
	fullFor = 5 * time.Second
)

// lostPackets lists the failures that a dropped packet can cause. The other failures need an answer from the network.
var lostPackets = []healthcheck.Reason{
	healthcheck.ReasonTimeout, healthcheck.ReasonProhibited, healthcheck.ReasonExit, healthcheck.ReasonVIP,
}

// overload keeps a full conntrack table of this node from counting against real servers.
type overload struct {
	read func() conntrack.Table
	// trackers holds the IDs of the targets that judge this node. Their failures always count.
	trackers atomic.Pointer[map[string]bool]

	// The Runner's loop owns these fields.
	readAt  time.Time // when the size of the table was last read
	fullAt  time.Time // when the table was last found full
	fullErr error     // describes the table at fullAt; nil if it has never been found full
}

// review returns an inconclusive result in place of a failure that a full table explains.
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
