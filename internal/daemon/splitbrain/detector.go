// Package splitbrain detects a split brain, in which another host holds the VIPs of a virtual router while this node is
// its master. That host is called the second master, although it may also be a real server or an unrelated device.
// Clients may have learned its MAC address, so the package also decides when this node has to announce its VIPs again
// (by gratuitous ARP or neighbor advertisement). It never changes an election: package vrrp decides which master
// resigns.
//
// There are four kinds of evidence:
//
//   - Adverts from the second master, which the speaker process reports as a transition.
//   - Answers to a query. A query is an ARP request or neighbor solicitation that a master sends for its own VIPs, and
//     a host that answers is a claimant.
//   - Beacons, which are small UDP packets that a node sends through the default gateway when the other node's messages
//     stop arriving.
//   - The roles that the other node reports in its messages. These can reveal a split brain that's already over.
//
// Right after a takeover or handover, the previous master may legitimately still hold the VIPs, so evidence only counts
// after a grace period.
//
// The Detector is a state machine: it has no goroutine, clock or file. The director's loop feeds it evidence, calls
// Advance at the time that Next returns, and carries out the resulting Work. See "Split brain" in
// docs/development/internals.md for the limits.
package splitbrain

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/vrrp"
)

// clockFormat is the format of a split brain's start and end times in the journal.
const clockFormat = "15:04:05.000"

// Detector tracks, for each virtual router, whether another host holds its VIPs while this node is master. Its methods
// record evidence, and Advance returns the queries, beacons, announcements and journal events that follow from it.
type Detector struct {
	log     *slog.Logger
	lines   []line                  // log lines that Advance has yet to write
	others  map[string]*otherMaster // by virtual router name; use mutableOthers to change an entry
	soonest *time.Time              // the earliest otherMaster.next of all routers; nil if outdated
	queries int                     // how many ARP or neighbor queries are running
	beacons beacons

	work      Work      // what the next call of Advance returns
	workSince time.Time // when a journal or role event was last added to work; zero if work has none
}

// Work is what Detector.Advance asks the director to do.
type Work struct {
	Queries []Query  // to run in the background; pass each result to Detector.Answer
	Beacons []Beacon // to send through the default gateway
	// Roles are events to apply to this node's roles. Most of them make a master announce its VIPs again.
	Roles []RoleEvent
	// Won lists the virtual routers whose split brain has ended with this node still master.
	Won    []string
	Events []journal.Event // to record in the journal
}

// RoleEvent is an event to apply to this node's role in the named virtual router.
type RoleEvent struct {
	Router string
	desired.RoleEvent
}

// New returns a Detector that has no evidence yet. Pass what Detector.Directors returned in the previous process as
// directors, so that beacons can be sent to nodes that this process hasn't heard from.
func New(directors map[string]Location, log *slog.Logger) *Detector {
	return &Detector{
		log:     log,
		others:  make(map[string]*otherMaster),
		beacons: beacons{from: make(map[string]beaconSender), known: directors},
	}
}

// mutableOthers returns d.others, the split brain state of each virtual router, for a caller that may change an entry.
// A change can move the next deadline, so it invalidates the cache in d.soonest.
func (d *Detector) mutableOthers() map[string]*otherMaster {
	d.soonest = nil
	return d.others
}

// Next returns when Advance should be called next, or the zero time if nothing is scheduled.
func (d *Detector) Next() time.Time {
	next := timex.Earlier(d.workSince, d.beacons.due)
	return timex.Earlier(next, d.nextQuery())
}

// Advance ends the split brains that are over, writes the queued log lines, and returns all the work that's due.
func (d *Detector) Advance(v nodeview.View) Work {
	if timex.Reached(d.nextQuery(), v.Now) {
		for name, r := range d.mutableOthers() {
			role, exists := v.Roles[name]
			d.endIfOver(name, r, role, v.Now)
			if !exists {
				delete(d.mutableOthers(), name)
			}
		}
		d.startQueries(v)
	}
	if timex.Reached(d.beacons.due, v.Now) {
		d.watchBeacons(v)
	}
	for _, l := range d.lines {
		vips := v.InForce(l.router).VIPs()
		addresses := strings.Join(slicesx.Map(vips, netip.Addr.String), ",")
		log := d.log.With("address", addresses, "router", l.router, "node", v.Config.Node)
		log.Log(context.Background(), l.level, l.message, l.attrs...)
	}
	d.lines = nil
	work := d.work
	d.work = Work{}
	d.workSince = time.Time{}
	return work
}

// Tick must be called once a second. It notices when another node's messages have stopped, which starts the beacons and
// later makes a master announce its VIPs again.
func (d *Detector) Tick(v nodeview.View) {
	d.announceAfterSilence(v)
	if d.beacons.due.IsZero() {
		d.beacons.due = v.Now
	}
}

// Adopt records this node's role in a virtual router, and the router's advert interval. The director calls it for roles
// that it inherits from the previous process, since there's no transition for those.
func (d *Detector) Adopt(router string, role desired.Role, interval time.Duration) {
	others := d.mutableOthers()
	if others[router] == nil {
		others[router] = &otherMaster{}
	}
	others[router].setRole(role, interval)
}

// Transition records a VRRP transition, along with this node's resulting role and the advert interval. A transition
// with the reason vrrp.ReasonRival is evidence of a second master.
func (d *Detector) Transition(t vrrp.Transition, role desired.Role, interval time.Duration, now time.Time) {
	d.Adopt(t.Router, role, interval)
	r := d.mutableOthers()[t.Router]
	if t.Reason == vrrp.ReasonRival {
		if begins := r.recordEvidence(now, t.Master.String(), eligibility.ByAdverts); begins {
			d.reportBegin(t.Router, r, now)
		}
	}
	d.endIfOver(t.Router, r, role, now)
	if t.Reason == vrrp.ReasonStalled && role.Release.Pending {
		r.queryAt = now // look for the new master immediately
	}
	if t.To == vrrp.Master && t.From != vrrp.Master {
		d.beacons.due = now
	}
}

// AwaitRelease records that this node has become master but is slow to add its VIPs. The previous master keeps them in
// the meantime, so this extends the grace periods during which that doesn't count as a split brain.
func (d *Detector) AwaitRelease(now time.Time) {
	released := now.Add(desired.AddReport + desired.ReleaseTimeout + releaseSlack)
	for _, r := range d.mutableOthers() {
		if now.Before(r.graceUntil) && r.role.State == vrrp.Master {
			r.graceUntil = timex.Later(r.graceUntil, released)
			r.queryAt = r.graceUntil
		}
	}
}

// Ongoing reports whether a virtual router is currently in a split brain.
func (d *Detector) Ongoing(router string) bool {
	r := d.others[router]
	return r != nil && r.ongoing()
}

// Report returns, by name, the current or most recent second master of each virtual router that has had a split brain.
func (d *Detector) Report() map[string]eligibility.OtherMaster {
	all := make(map[string]eligibility.OtherMaster)
	for name, r := range d.others {
		if r.Episodes > 0 {
			all[name] = r.OtherMaster
		}
	}
	return all
}

// line is a log line about a virtual router that's waiting for Advance to write it.
type line struct {
	level           slog.Level
	router, message string
	attrs           []any
}

// logLater queues a log line, which Advance writes with the virtual router's VIPs added. Queuing a line doesn't make
// Advance due, so the caller must also record an event.
func (d *Detector) logLater(level slog.Level, router, message string, attrs ...any) {
	d.lines = append(d.lines, line{level: level, router: router, message: message, attrs: attrs})
}

// record queues a journal event for Advance to return, and makes Advance due.
func (d *Detector) record(e journal.Event, now time.Time) {
	d.work.Events = append(d.work.Events, e)
	d.workSince = now
}

// changeRole queues an event for this node's role in a virtual router, and makes Advance due.
func (d *Detector) changeRole(router string, e desired.RoleEvent, now time.Time) {
	d.work.Roles = append(d.work.Roles, RoleEvent{router, e})
	d.workSince = now
}

// reannounce asks this node to announce the VIPs again for the virtual routers of which it's master. It skips a router
// if the needs callback returns false for its role.
func (d *Detector) reannounce(v nodeview.View, needs func(desired.Role) bool) {
	for name, role := range v.Roles {
		if role.State == vrrp.Master && needs(role) {
			d.changeRole(name, desired.RoleEvent{Reannounce: true}, v.Now)
		}
	}
}

// reportBegin queues the log line and the journal event for the start of a split brain.
func (d *Detector) reportBegin(router string, r *otherMaster, now time.Time) {
	d.logLater(slog.LevelError, router, "split brain: another host has the virtual addresses too",
		"with", r.With, "evidence", r.Evidence)
	e := journal.Event{
		At:      r.Since,
		Kind:    journal.KindSplitBrain,
		Subject: router,
		To:      "began",
		Reason:  r.Evidence,
		Detail:  "with " + r.With,
	}
	d.record(e, now)
}

// endIfOver ends a virtual router's split brain if it's over, and queues the log line and journal event. If this node
// is still master, it announces its VIPs again, because hosts may have learned the second master's MAC address.
func (d *Detector) endIfOver(router string, r *otherMaster, role desired.Role, now time.Time) {
	began := r.Since
	ended := r.endTime(now)
	if over := r.finishIfOver(now); !over {
		return
	}
	outcome := "this node gave way: " + string(role.Reason)
	switch role.State {
	case vrrp.Init:
		outcome = "this node left the election: " + string(role.Reason)
	case vrrp.Master:
		outcome = "this node stays master and announces its addresses again"
		d.changeRole(router, desired.RoleEvent{Reannounce: true}, now)
		d.work.Won = append(d.work.Won, router)
	}
	d.logLater(slog.LevelInfo, router, "split brain is over", "outcome", outcome)
	lasted := max(0, ended.Sub(began)).Round(time.Millisecond)
	detail := fmt.Sprintf("it lasted %v, from %s to %s", lasted, began.Format(clockFormat), ended.Format(clockFormat))
	e := journal.Event{
		At:      now,
		Kind:    journal.KindSplitBrain,
		Subject: router,
		To:      "over",
		Reason:  outcome,
		Detail:  detail,
	}
	d.record(e, now)
}
