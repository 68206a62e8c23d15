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
	// queryInterval is how often a master normally checks, by ARP or neighbor discovery, whether another host answers
	// for one of its VIPs.
	queryInterval = 30 * time.Second
	// querySpacing is the minimum average time between routine queries, across all virtual routers. A node with a
	// thousand routers therefore checks each one less often than every queryInterval.
	querySpacing = 100 * time.Millisecond
	// urgentInterval replaces queryInterval during a split brain, because once the second master stops answering, the
	// hosts that were using it need a new announcement immediately. It's also the shortest interval between beacons.
	urgentInterval = 200 * time.Millisecond
	// forgetAfter is how long we go without evidence of a second master before it counts as gone. otherMaster.expiry
	// raises that to at least two advert intervals, and adds one more.
	forgetAfter = 2 * time.Second
	// endedForgetAfter replaces forgetAfter once the second master reports that it has resigned. If it's in fact still
	// master, we'll notice within this time, because the speaker reports its adverts once a second.
	endedForgetAfter = time.Second
	// spareQueries is how many unanswered queries we need, on top of one for each VIP, before a second master counts as
	// gone. On a busy machine, an answer may arrive too late.
	spareQueries = 2
	// minWait is the shortest delay between another host claiming a VIP and our query for it, and also a query's
	// shortest timeout. We wait because the speaker may be about to report that this node is no longer master.
	minWait = 20 * time.Millisecond
	// releaseSlack is the extra time that we give the previous master to remove its VIPs after desired.ReleaseTimeout.
	releaseSlack = 100 * time.Millisecond
	// MaxQueryTimeout is the longest that an ARP or neighbor query waits for an answer.
	MaxQueryTimeout = 200 * time.Millisecond
)

// otherMaster is the split brain state of one virtual router: the evidence of a second master, if there is any, and the
// schedule of the ARP or neighbor queries that look for one.
type otherMaster struct {
	role       ownRole       // this node's role; evidence doesn't count during a handover
	interval   time.Duration // the virtual router's advert interval
	graceUntil time.Time     // until then, the previous master may legitimately still hold the VIPs
	queryAt    time.Time     // when the next query is due; zero while one is running or none is planned
	queries    int           // how many queries have been started; they take the router's VIPs in turn
	addresses  int           // how many VIPs the virtual router has
	unanswered int           // how many queries in a row have had no answer

	// ledFrom and ledUntil are when this node last became master and stopped being master. takeOverlap compares them
	// with the new master's report and then clears them. They aren't set if we'd already noticed the split brain.
	ledFrom, ledUntil time.Time

	eligibility.OtherMaster
	lastRelease time.Time // when the second master last seemed to have released the VIPs
	ended       time.Time // when the second master says it stopped being master; zero if it hasn't said so
}

// ownRole is the part of this node's desired.Role that split brain detection needs.
type ownRole struct {
	State              vrrp.State
	Since, MasterSince time.Time
}

// ongoing reports whether the virtual router is currently in a split brain.
func (o *otherMaster) ongoing() bool { return !o.Since.IsZero() }

// setRole records this node's role and the advert interval. Becoming master starts the grace period and schedules a
// query for its end, and losing the role cancels the next query.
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

// grace returns how long the previous master may still hold the VIPs after this node became master for the given
// reason. A master that resigned or was preempted keeps them until the new master has announced them.
func (o *otherMaster) grace(reason vrrp.Reason) time.Duration {
	if reason == vrrp.ReasonMasterResigned || reason == vrrp.ReasonPreempted {
		return max(2*o.interval, desired.ReleaseTimeout+releaseSlack)
	}
	return max(2*o.interval, 2*minWait)
}

// suspect moves a master's next query forward, because another host has claimed one of its VIPs.
func (o *otherMaster) suspect(now time.Time) {
	delay := max(minWait, o.interval/2)
	soon := timex.Later(now.Add(delay), o.graceUntil)
	plannedLater := !o.queryAt.IsZero() && soon.Before(o.queryAt)
	if o.role.State.Holds() && plannedLater {
		o.queryAt = soon
	}
}

// queryTimeout returns how long an ARP or neighbor query for this virtual router should wait for an answer.
func (o *otherMaster) queryTimeout() time.Duration {
	if !o.role.State.Holds() {
		return MaxQueryTimeout
	}
	timeout := max(o.interval/2, minWait)
	return min(timeout, MaxQueryTimeout)
}

// queryStarted records that a query for one of the virtual router's VIPs has started. addresses is how many VIPs the
// router has.
func (o *otherMaster) queryStarted(addresses int) {
	o.queryAt = time.Time{}
	o.queries++
	o.addresses = addresses
}

// queryEnded records a query's result on a master, schedules the next query, and reports whether a split brain has just
// begun. claimant is the MAC address that answered, or empty. routers is how many virtual routers this node runs: the
// more there are, the later the next query.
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

// recordEvidence records a sign of a second master and reports whether a split brain has just begun. with is that
// master's IP or MAC address, and evidence says how we found it. It does nothing unless this node is master and the
// grace period after its takeover is over.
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

// identify records who owns claimant, the MAC address that answered for a VIP. director and server are the IP addresses
// of the node and the real server that have this MAC address. If either is zero, we keep what we knew about the same
// claimant, because an answer may have been lost.
func (o *otherMaster) identify(claimant string, director, server netip.Addr) {
	newClaimant := claimant != o.With
	if newClaimant || director.IsValid() {
		o.Director = director
	}
	if newClaimant || server.IsValid() {
		o.Server = server
	}
}

// recordMastership corrects the times of an ongoing split brain, using the period for which the other node says it was
// master before it resigned. That period may have begun long before we noticed.
func (o *otherMaster) recordMastership(from, until time.Time) {
	contested := o.role.State.Holds() && o.ongoing()
	if !contested || !from.Before(until) {
		return
	}
	bothMasterSince := timex.Later(from, o.role.MasterSince)
	o.Since = timex.Earlier(o.Since, bothMasterSince)
	o.ended = until
}

// endTime returns the end time to report for a split brain that's over. If this node is still master, that's when the
// second master says it resigned, or else when we last saw it. Otherwise it's now.
func (o *otherMaster) endTime(now time.Time) time.Time {
	switch {
	case !o.role.State.Holds():
		return now
	case !o.ended.IsZero():
		return o.ended
	}
	return o.Seen
}

// expiry returns when the second master will count as gone, unless new evidence of it arrives.
func (o *otherMaster) expiry() time.Time {
	last := timex.Later(o.Seen, o.graceUntil) // evidence is ignored during the grace period
	silence := max(forgetAfter, 2*o.interval)
	if !o.ended.IsZero() {
		silence = max(endedForgetAfter, o.interval)
	}
	return last.Add(silence + o.interval)
}

// gone reports whether a second master that we found by ARP or neighbor discovery has stopped answering for all VIPs.
func (o *otherMaster) gone() bool {
	enoughQueries := o.addresses + spareQueries
	return o.Evidence == eligibility.ByARP && o.unanswered >= enoughQueries
}

// recordRelease records that a second master may have released the VIPs at the given time. It reports whether this node
// must announce them again, and does so only once per release. reportedMaster is true if the other node itself says it
// was master until then, which counts even if we never noticed a split brain. The result can be wrong, but an
// unnecessary announcement does no harm.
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

// stoppedAnswering records which MAC address answered a query (claimant is empty if none did). It reports whether this
// node must announce its VIPs again because the second master has just stopped answering.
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
	const reportedMaster = false // only the other node's message could tell us that
	return o.recordRelease(now, reportedMaster)
}

// takeOverlap returns how long this node and its successor were both master, given that the successor became master at
// since. It returns zero if the overlap was no longer than in a normal takeover, and otherwise counts it as a split
// brain. It forgets when this node was master, so that repeated calls return zero.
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

// finishIfOver ends an ongoing split brain if the second master is gone or this node is no longer master, and reports
// whether it did. During a handover, it waits for the outcome.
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

// next returns when the next query is due or the second master will count as gone, whichever is first. It returns the
// zero time if neither is scheduled.
func (o *otherMaster) next() time.Time {
	switch {
	case o.role.State == vrrp.Leaving:
		return time.Time{}
	case !o.ongoing():
		return o.queryAt
	}
	return timex.Earlier(o.queryAt, o.expiry())
}
