package splitbrain

import (
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/pair"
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

	pair.OtherMaster
	lastRelease time.Time // when the second master last seemed to have released the addresses
	ended       time.Time // when it stopped being master, as it reports; zero if it has not reported that
}

// ownRole is the part of a desired.Role that the evidence depends on.
type ownRole struct {
	State              vrrp.State
	Since, MasterSince time.Time
}

// setRole updates the evidence after a change of this node's role.
func (r *otherMaster) setRole(role desired.Role, interval time.Duration) {
	previous := r.role
	r.role = ownRole{State: role.State, Since: role.Since, MasterSince: role.MasterSince}
	r.interval = interval
	switch {
	case !role.State.Holds():
		if previous.State.Holds() && r.Since.IsZero() {
			r.ledFrom = previous.MasterSince
			r.ledUntil = role.Release.Began
		}
		r.queryAt = time.Time{}
	case !previous.State.Holds() || !previous.Since.Equal(role.Since):
		r.graceUntil = role.Since.Add(r.grace(role.Reason))
		r.queryAt = r.graceUntil
		if role.State == vrrp.Leaving {
			r.queryAt = time.Time{}
		}
	}
}

// grace returns how long after a takeover the previous master might still have the addresses. It keeps them until the
// new master has announced them.
func (r *otherMaster) grace(reason vrrp.Reason) time.Duration {
	if reason == vrrp.ReasonMasterResigned {
		return max(2*r.interval, desired.ReleaseTimeout+releaseSlack)
	}
	return max(2*r.interval, 2*minWait)
}

// suspect starts a query soon, because another host has claimed an address.
func (r *otherMaster) suspect(now time.Time) {
	delay := max(minWait, r.interval/2)
	soon := desired.Later(now.Add(delay), r.graceUntil)
	plannedLater := !r.queryAt.IsZero() && soon.Before(r.queryAt)
	if r.role.State.Holds() && plannedLater {
		r.queryAt = soon
	}
}

// queryTimeout returns how long a query waits for an answer.
func (r *otherMaster) queryTimeout() time.Duration {
	if !r.role.State.Holds() {
		return MaxQueryTimeout
	}
	timeout := max(r.interval/2, minWait)
	return min(timeout, MaxQueryTimeout)
}

// queryStarted records the start of a query about a router with the given number of addresses.
func (r *otherMaster) queryStarted(addresses int) {
	r.queryAt = time.Time{}
	r.queries++
	r.addresses = addresses
}

// queryEnded records the result of a query; claimant is empty if no host answered. It reports whether a
// split brain begins. The next query is later on a node with many routers.
func (r *otherMaster) queryEnded(now time.Time, claimant string, routers int) (begins bool) {
	if r.role.State != vrrp.Master {
		return false
	}
	if claimant != "" {
		begins = r.recordEvidence(now, claimant, pair.ByARP)
	}
	next := max(queryInterval, time.Duration(routers)*querySpacing)
	if !r.Since.IsZero() {
		next = urgentInterval
	}
	r.queryAt = now.Add(next)
	return begins
}

// recordEvidence records evidence of a second master. It reports whether a split brain begins.
func (r *otherMaster) recordEvidence(now time.Time, with, evidence string) (begins bool) {
	if r.role.State != vrrp.Master || now.Before(r.graceUntil) {
		return false
	}
	r.Seen = now
	r.With = with
	r.Evidence = evidence
	r.ended = time.Time{}
	if !r.Since.IsZero() {
		return false
	}
	r.Since = now
	r.Episodes++
	return true
}

// recordMastership records the mastership that the second master reports after it has given way. It may
// have begun long before this node noticed it.
func (r *otherMaster) recordMastership(from, until time.Time) {
	ongoing := r.role.State.Holds() && !r.Since.IsZero()
	if !ongoing || !from.Before(until) {
		return
	}
	bothMasterSince := desired.Later(from, r.role.MasterSince)
	r.Since = desired.Earlier(r.Since, bothMasterSince)
	r.ended = until
}

// endTime returns when a split brain ended. If this node stays master, that is the time of the last sign
// of the second master.
func (r *otherMaster) endTime(now time.Time) time.Time {
	switch {
	case !r.role.State.Holds():
		return now
	case !r.ended.IsZero():
		return r.ended
	}
	return r.Seen
}

// expiry returns when a second master counts as gone if it gives no further sign.
func (r *otherMaster) expiry() time.Time {
	last := desired.Later(r.Seen, r.graceUntil) // earlier signs do not count
	silence := max(forgetAfter, 2*r.interval)
	if !r.ended.IsZero() {
		silence = max(endedForgetAfter, r.interval)
	}
	return last.Add(silence + r.interval)
}

// gone reports whether a second master that was found by queries has stopped answering for all addresses.
func (r *otherMaster) gone() bool {
	return r.Evidence == pair.ByARP && r.unanswered >= r.addresses+spareQueries
}

// recordRelease records that the second master may have released the addresses at the given time. It reports whether
// this node must announce them again, and does so only once for each release. The parameter led is true if the second
// master reported that it was master until then. The result can be wrong, but a needless announcement does no harm.
func (r *otherMaster) recordRelease(at time.Time, led bool) bool {
	since := r.graceUntil
	if !r.Since.IsZero() {
		since = r.Since
	}
	wasMaster := !r.Since.IsZero() || led
	isNews := at.After(since) && at.After(r.lastRelease.Add(urgentInterval))
	if !r.role.State.Holds() || !wasMaster || !isNews {
		return false
	}
	r.lastRelease = at
	return true
}

// stoppedAnswering records whether a query got an answer. At the first query that the second master no longer
// answers, it returns the result of recordRelease.
func (r *otherMaster) stoppedAnswering(now time.Time, claimant string) bool {
	r.unanswered++
	if claimant != "" {
		r.unanswered = 0
		return false
	}
	alreadyReleased := r.lastRelease.After(r.Seen)
	if r.Evidence != pair.ByARP || alreadyReleased {
		return false
	}
	const led = false // a query does not show that
	return r.recordRelease(now, led)
}

// overlap returns how long this node and its successor were both master. The parameter since is when the successor
// became master. The result is zero if the overlap was no longer than a normal takeover. Further calls for the same
// mastership also return zero.
func (r *otherMaster) overlap(since time.Time) time.Duration {
	overlap := r.ledUntil.Sub(desired.Later(since, r.ledFrom))
	unknown := r.ledUntil.IsZero()
	r.ledFrom = time.Time{}
	r.ledUntil = time.Time{}
	if unknown || overlap <= r.grace(vrrp.ReasonMasterDown) {
		return 0
	}
	r.Episodes++
	return overlap
}

// finishIfOver ends a split brain if the second master is gone, or if this node is no longer master. It reports
// whether the split brain has ended.
func (r *otherMaster) finishIfOver(now time.Time) bool {
	if r.Since.IsZero() || r.role.State == vrrp.Leaving {
		return false
	}
	stillThere := now.Before(r.expiry()) && !r.gone()
	if r.role.State.Holds() && stillThere {
		return false
	}
	r.Since = time.Time{}
	return true
}

// next returns when a query is due or the second master counts as gone; zero for never.
func (r *otherMaster) next() time.Time {
	switch {
	case r.role.State == vrrp.Leaving:
		return time.Time{}
	case r.Since.IsZero():
		return r.queryAt
	}
	return desired.Earlier(r.queryAt, r.expiry())
}
