package splitbrain

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// If the network between two directors loses all packets, both are master. Unless their beacons get through, neither
// notices the other. Clients that can reach both use the director that took over, because it announced the addresses
// last. When the network works again, the previous master may stay master, so it has to announce its addresses once
// more. It does so
//
//   - when the director that took over has been silent for unnoticedAfter, because a later crash of that director would
//     remain unnoticed
//   - when it hears that director again. That director may have crashed and restarted, while clients still use its MAC
//     address.
//
// If the other director was not master, these announcements change nothing.

// unnoticedAfter is longer than the announcements after a takeover, so that clients change their master only once.
const unnoticedAfter = 8 * time.Second

// Message records that a message of another director has just arrived. The list before is View.AllPeers without that
// message.
func (d *Detector) Message(v nodeview.View, before []peermsg.Peer) {
	d.compareMasterships(v, before)
	d.announceAfterReturn(v, before)
}

// announceAfterSilence announces the addresses of this master again once another director has been silent for
// unnoticedAfter.
func (d *Detector) announceAfterSilence(v nodeview.View) {
	for _, p := range v.Peers {
		due := p.Last.Add(unnoticedAfter)
		if v.Now.Before(due) {
			continue
		}
		d.reannounce(v, func(r desired.Role) bool {
			masterBeforeSilence := r.MasterSince.Before(p.Last)
			announcedSince := !r.Epoch.Before(due)
			return masterBeforeSilence && !announcedSince
		})
	}
}

// announceAfterReturn announces the addresses of this master again after a message from another director. It does so
// if that director was silent until now, or if its configuration has just gained our addresses.
func (d *Detector) announceAfterReturn(v nodeview.View, before []peermsg.Peer) {
	justReturned := func(p peermsg.Peer) bool {
		return p.At.Equal(v.Now) && !nodeview.HeardIn(before, p, v.Now)
	}
	// A director that has just got an address did not listen for its announcement.
	justGained := func(p peermsg.Peer) bool {
		return p.At.Equal(v.Now) && gainedAddresses(v, p, before)
	}
	if slices.ContainsFunc(v.Peers, justReturned) || slices.ContainsFunc(v.Peers, justGained) {
		// Forged messages must not cause endless announcements.
		pauseIsOver := func(r desired.Role) bool { return v.Now.Sub(r.Epoch) > peermsg.Every }
		d.reannounce(v, pauseIsOver)
	}
}

// gainedAddresses reports whether a director has changed to our configuration from one with different addresses.
func gainedAddresses(v nodeview.View, p peermsg.Peer, before []peermsg.Peer) bool {
	if p.ConfigDigest != v.Config.Digest() {
		return false
	}
	return slices.ContainsFunc(before, func(old peermsg.Peer) bool {
		reloaded := old.RunID == p.RunID && old.ConfigDigest != p.ConfigDigest
		if !reloaded || len(old.Addresses) == 0 {
			return false
		}
		return !slices.Equal(old.Addresses, v.Config.VIPs())
	})
}

// compareMasterships compares the roles of this node with those that another director has just reported. If the other
// node was master at the same time and has resigned, this node announces its addresses again, because hosts may have
// learned the other MAC address. If this node resigned at the first advert of a master with a higher priority, only the
// report of that master shows whether both nodes were master before.
//
// The first message of a director that was silent before does not count, because it may be a repetition of an earlier
// message, with outdated times. Its next message follows at once.
func (d *Detector) compareMasterships(v nodeview.View, before []peermsg.Peer) {
	for _, p := range v.Peers {
		wasAlive := nodeview.HeardIn(before, p, v.Now)
		justArrived := p.At.Equal(v.Now)
		if !wasAlive || !justArrived {
			continue
		}
		for _, theirs := range p.Routers {
			r := d.mutableOthers()[theirs.Name]
			inState := time.Duration(theirs.StateAgeMS) * time.Millisecond
			since := v.Now.Add(-inState)
			switch {
			case r == nil: // this node has no role in that router
			case theirs.State == vrrpstate.Leaving: // its handover is not over yet
			case theirs.State != vrrpstate.Master:
				wasMasterFor := time.Duration(theirs.WasMasterMS) * time.Millisecond
				r.recordMastership(since.Add(-wasMasterFor), since)
				wasMaster := theirs.WasMasterMS > 0
				if mustAnnounce := r.recordRelease(since, wasMaster); mustAnnounce {
					d.changeRole(theirs.Name, desired.RoleEvent{Reannounce: true}, v.Now)
				}
			case v.Roles[theirs.Name].State == vrrp.Backup:
				overlap := r.takeOverlap(since)
				d.reportOverlap(theirs.Name, p.Node, overlap, v.Now)
			}
		}
	}
}

// reportOverlap reports how long another node was master at the same time as this node. It does nothing if overlap is
// zero.
func (d *Detector) reportOverlap(router, other string, overlap time.Duration, now time.Time) {
	if overlap == 0 {
		return
	}
	overlap = overlap.Round(time.Millisecond)
	d.logLater(slog.LevelWarn, router, "split brain, discovered after its end: another node was master too",
		"with", other, "for", overlap)
	e := journal.Event{
		At:      now,
		Kind:    journal.KindSplitBrain,
		Subject: router,
		To:      "over",
		Reason:  "this node gave way when it heard of it",
		Detail:  fmt.Sprintf("with %s, it lasted %v", other, overlap),
	}
	d.record(e, now)
}
