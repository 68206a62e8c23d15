package splitbrain

import (
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// queryInterval is how often a master queries whether another host has one of its addresses.
	queryInterval = 30 * time.Second
	// querySpacing is the minimum average time between two queries, over all routers. So a node with a thousand routers
	// queries each router less often.
	querySpacing = 100 * time.Millisecond
	// urgentInterval replaces queryInterval during a split brain. Once the second master stops
	// answering, the hosts that used it have to be corrected at once.
	urgentInterval = 200 * time.Millisecond
	// forgetAfter is how long a second master may give no sign before it counts as gone. The limit is never shorter
	// than two advertisement intervals.
	forgetAfter = 2 * time.Second
	// endedForgetAfter replaces forgetAfter if the second master reports that it gave way. If it stays master
	// nevertheless, it is seen again within this time, because the speaker reports its adverts once a second.
	endedForgetAfter = time.Second
	// spareQueries is how many queries about the same address may get no answer before a second master counts as
	// gone. On a busy machine an answer may come too late.
	spareQueries = 2
	// minWait is the shortest delay between a claim and a query, and also the shortest timeout of a query. The delay is
	// needed because the speaker might be about to report that this node is no longer master.
	minWait = 20 * time.Millisecond
	// releaseSlack is how long a previous master may take to remove its addresses after desired.ReleaseTimeout.
	releaseSlack = 100 * time.Millisecond
	// MaxQueryTimeout is how long a query waits for an answer at most.
	MaxQueryTimeout = 200 * time.Millisecond
)

// otherMaster is what a master knows of a second one.
type otherMaster struct {
	role       ownRole       // of this node; while it hands over, evidence does not count
	interval   time.Duration // between the adverts of the router
	graceUntil time.Time     // until then, the previous master may still have the addresses
	queryAt    time.Time     // when the next query is due; zero while one runs
	queries    int           // the number of queries so far; they ask for the router's addresses in turn
	addresses  int           // how many addresses the router has
	unanswered int           // the number of queries since the last answer

	// ledFrom and ledUntil are the start and end of this node's last mastership. They are compared with the successor's
	// report, and are zero after that comparison. They are also zero if this node already saw a second master.
	ledFrom, ledUntil time.Time

	eligibility.OtherMaster
	lastRelease time.Time // when the second master last seemed to have released the addresses
	ended       time.Time // when it stopped being master, as it reports; zero if it has not reported that
}

// ownRole is the part of a desired.Role that the evidence depends on.
type ownRole struct {
	State              vrrp.State
	Since, MasterSince time.Time
}

// ongoing reports whether a split brain has begun, and has not ended.
func (o *otherMaster) ongoing() bool { return !o.Since.IsZero() }

// setRole updates the evidence after a change of this node's role.
func (o *otherMaster) setRole(role desired.Role, interval time.Duration) {
	previous := o.role
	o.role = ownRole{State: role.State, Since: role.Since, MasterSince: role.MasterSince}
	o.interval = interval
	newRole := !previous.State.Holds() || !previous.Since.Equal(role.Since)
	switch {
	case !role.State.Holds():
		if previous.State.Holds() && !o.ongoing() {
			o.ledFrom = previous.MasterSince
			o.ledUntil = role.Release.Began
		}
		o.queryAt = time.Time{}
	case newRole:
		o.graceUntil = role.Since.Add(o.grace(role.Reason))
		o.queryAt = o.graceUntil
		if role.State == vrrp.Leaving {
			o.queryAt = time.Time{}
		}
	}
}

// grace returns how long after a takeover the previous master might still have the addresses. It keeps them until the
// new master has announced them.
func (o *otherMaster) grace(reason vrrp.Reason) time.Duration {
	if reason == vrrp.ReasonMasterResigned || reason == vrrp.ReasonPreempted {
		return max(2*o.interval, desired.ReleaseTimeout+releaseSlack)
	}
	return max(2*o.interval, 2*minWait)
}

// suspect starts a query soon, because another host has claimed an address.
func (o *otherMaster) suspect(now time.Time) {
	delay := max(minWait, o.interval/2)
	soon := timex.Later(now.Add(delay), o.graceUntil)
	plannedLater := !o.queryAt.IsZero() && soon.Before(o.queryAt)
	if o.role.State.Holds() && plannedLater {
		o.queryAt = soon
	}
}

// queryTimeout returns how long a query waits for an answer.
func (o *otherMaster) queryTimeout() time.Duration {
	if !o.role.State.Holds() {
		return MaxQueryTimeout
	}
	timeout := max(o.interval/2, minWait)
	return min(timeout, MaxQueryTimeout)
}

// queryStarted records the start of a query about a router with the given number of addresses.
func (o *otherMaster) queryStarted(addresses int) {
	o.queryAt = time.Time{}
	o.queries++
	o.addresses = addresses
}

// queryEnded records the result of a query; claimant is empty if no host answered. It reports whether a
// split brain begins. The next query is later on a node with many routers.
func (o *otherMaster) queryEnded(now time.Time, claimant string, routers int) (begins bool) {
	if o.role.State != vrrp.Master {
		return false
	}
	if claimant != "" {
		begins = o.recordEvidence(now, claimant, eligibility.ByARP)
	}
	timeForAllRouters := time.Duration(routers) * querySpacing
	next := max(queryInterval, timeForAllRouters)
	if o.ongoing() {
		next = urgentInterval
	}
	o.queryAt = now.Add(next)
	return begins
}

// recordEvidence records evidence of a second master. It reports whether a split brain begins.
func (o *otherMaster) recordEvidence(now time.Time, with, evidence string) (begins bool) {
	if o.role.State != vrrp.Master || now.Before(o.graceUntil) {
		return false
	}
	o.Seen = now
	o.With = with
	o.Evidence = evidence
	o.ended = time.Time{}
	if o.ongoing() {
		return false
	}
	o.Since = now
	o.Episodes++
	return true
}

// identify records which director or real server has the MAC address of a claimant. If either is unknown, the earlier
// result for the same claimant stays, because an answer may have been lost.
func (o *otherMaster) identify(claimant string, director, server netip.Addr) {
	newClaimant := claimant != o.With
	if newClaimant || director.IsValid() {
		o.Director = director
	}
	if newClaimant || server.IsValid() {
		o.Server = server
	}
}

// recordMastership records the mastership that the second master reports after it has given way. It may
// have begun long before this node noticed it.
func (o *otherMaster) recordMastership(from, until time.Time) {
	contested := o.role.State.Holds() && o.ongoing()
	if !contested || !from.Before(until) {
		return
	}
	bothMasterSince := timex.Later(from, o.role.MasterSince)
	o.Since = timex.Earlier(o.Since, bothMasterSince)
	o.ended = until
}

// endTime returns when a split brain ended. If this node stays master, that is the time of the last sign
// of the second master.
func (o *otherMaster) endTime(now time.Time) time.Time {
	switch {
	case !o.role.State.Holds():
		return now
	case !o.ended.IsZero():
		return o.ended
	}
	return o.Seen
}

// expiry returns when a second master counts as gone if it gives no further sign.
func (o *otherMaster) expiry() time.Time {
	last := timex.Later(o.Seen, o.graceUntil) // earlier signs do not count
	silence := max(forgetAfter, 2*o.interval)
	if !o.ended.IsZero() {
		silence = max(endedForgetAfter, o.interval)
	}
	return last.Add(silence + o.interval)
}

// gone reports whether a second master that was found by queries has stopped answering for all addresses.
func (o *otherMaster) gone() bool {
	enoughQueries := o.addresses + spareQueries
	return o.Evidence == eligibility.ByARP && o.unanswered >= enoughQueries
}

// recordRelease records that the second master may have released the addresses at the given time. It reports whether
// this node must announce them again, and does so only once for each release. The parameter reportedMaster is true if
// the second master reported that it was master until then. The result can be wrong, but a needless announcement does
// no harm.
func (o *otherMaster) recordRelease(at time.Time, reportedMaster bool) bool {
	since := o.graceUntil
	if o.ongoing() {
		since = o.Since
	}
	wasMaster := o.ongoing() || reportedMaster
	sameReleaseUntil := o.lastRelease.Add(urgentInterval)
	isNews := at.After(since) && at.After(sameReleaseUntil)
	if !o.role.State.Holds() || !wasMaster || !isNews {
		return false
	}
	o.lastRelease = at
	return true
}

// stoppedAnswering records whether a query got an answer. At the first query that the second master no longer
// answers, it returns the result of recordRelease.
func (o *otherMaster) stoppedAnswering(now time.Time, claimant string) bool {
	o.unanswered++
	if claimant != "" {
		o.unanswered = 0
		return false
	}
	alreadyReleased := o.lastRelease.After(o.Seen)
	if o.Evidence != eligibility.ByARP || alreadyReleased {
		return false
	}
	const reportedMaster = false // a query does not show that
	return o.recordRelease(now, reportedMaster)
}

// takeOverlap returns how long this node and its successor were both master. The parameter since is when the
// successor became master. The result is zero if the overlap was no longer than a normal takeover. Further calls for
// the same mastership also return zero.
func (o *otherMaster) takeOverlap(since time.Time) time.Duration {
	bothMasterSince := timex.Later(since, o.ledFrom)
	overlap := o.ledUntil.Sub(bothMasterSince)
	unknown := o.ledUntil.IsZero()
	o.ledFrom = time.Time{}
	o.ledUntil = time.Time{}
	if unknown || overlap <= o.grace(vrrp.ReasonMasterDown) {
		return 0
	}
	o.Episodes++
	return overlap
}

// finishIfOver ends a split brain if the second master is gone, or if this node is no longer master. It reports
// whether the split brain has ended.
func (o *otherMaster) finishIfOver(now time.Time) bool {
	if !o.ongoing() || o.role.State == vrrp.Leaving {
		return false
	}
	stillThere := now.Before(o.expiry()) && !o.gone()
	if o.role.State.Holds() && stillThere {
		return false
	}
	o.Since = time.Time{}
	return true
}

// next returns when a query is due or the second master counts as gone; zero for never.
func (o *otherMaster) next() time.Time {
	switch {
	case o.role.State == vrrp.Leaving:
		return time.Time{}
	case !o.ongoing():
		return o.queryAt
	}
	return timex.Earlier(o.queryAt, o.expiry())
}
