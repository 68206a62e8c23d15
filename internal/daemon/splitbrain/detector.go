// Package splitbrain notices that a second node is master of a virtual router, and decides when this node must
// announce its addresses again. There are four kinds of evidence: the adverts of the second master, other hosts that
// answer for our addresses by ARP or neighbour discovery, beacons, and the roles that other directors report. None of
// them changes an election.
//
// The Detector is a state machine: it has no goroutine, clock or file.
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

// clockFormat is how the journal shows the start and the end of a split brain.
const clockFormat = "15:04:05.000"

// Detector owns what this node knows of second masters. Its methods record evidence, and Advance returns what follows
// from it.
type Detector struct {
	log     *slog.Logger
	lines   []line                  // not logged yet
	others  map[string]*otherMaster // by the name of the virtual router; to change an entry, use mutableOthers
	soonest *time.Time              // caches the earliest result of otherMaster.next; nil after a change
	queries int                     // the number of running queries
	beacons beacons

	work      Work      // what the next call of Advance returns
	workSince time.Time // when an event was last added to work; zero if there is none
}

// Work is what the caller of Advance has to do.
type Work struct {
	Queries []Query // to run in the background; each ends with a call of Detector.Answer
	Beacons []Beacon
	// Roles are events for the roles of this node. Most make a master announce its addresses again.
	Roles []RoleEvent
	// Won lists the routers whose split brain has ended while this node stayed master.
	Won    []string
	Events []journal.Event
}

// RoleEvent is an event for the role of a virtual router.
type RoleEvent struct {
	Router string
	desired.RoleEvent
}

// New returns a detector. The map directors is the result of Directors in an earlier process.
func New(directors map[string]Location, log *slog.Logger) *Detector {
	return &Detector{
		log:     log,
		others:  make(map[string]*otherMaster),
		beacons: beacons{from: make(map[string]beaconSender), known: directors},
	}
}

// mutableOthers returns the map others to a caller that might change its entries. It drops the cached time soonest.
func (d *Detector) mutableOthers() map[string]*otherMaster {
	d.soonest = nil
	return d.others
}

// Next returns when Advance has work. Zero means never.
func (d *Detector) Next() time.Time {
	next := timex.Earlier(d.workSince, d.beacons.due)
	return timex.Earlier(next, d.nextQuery())
}

// Advance ends the split brains that are over, and returns all work that is due.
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

// Tick must be called once a second. It notices directors that have fallen silent.
func (d *Detector) Tick(v nodeview.View) {
	d.announceAfterSilence(v)
	if d.beacons.due.IsZero() {
		d.beacons.due = v.Now
	}
}

// Adopt records the role that a router had before this process started.
func (d *Detector) Adopt(router string, role desired.Role, interval time.Duration) {
	others := d.mutableOthers()
	if others[router] == nil {
		others[router] = &otherMaster{}
	}
	others[router].setRole(role, interval)
}

// Transition records a transition of a router, and its role after it.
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
		r.queryAt = now // find the new master at once
	}
	if t.To == vrrp.Master && t.From != vrrp.Master {
		d.beacons.due = now
	}
}

// AwaitRelease records that this node is still adding addresses, so that the previous master still has them.
func (d *Detector) AwaitRelease(now time.Time) {
	released := now.Add(desired.AddReport + desired.ReleaseTimeout + releaseSlack)
	for _, r := range d.mutableOthers() {
		if now.Before(r.graceUntil) && r.role.State == vrrp.Master {
			r.graceUntil = timex.Later(r.graceUntil, released)
			r.queryAt = r.graceUntil
		}
	}
}

// Ongoing reports whether a router has a second master now.
func (d *Detector) Ongoing(router string) bool {
	r := d.others[router]
	return r != nil && r.ongoing()
}

// Report returns the last second master of each router that has had one.
func (d *Detector) Report() map[string]eligibility.OtherMaster {
	all := make(map[string]eligibility.OtherMaster)
	for name, r := range d.others {
		if r.Episodes > 0 {
			all[name] = r.OtherMaster
		}
	}
	return all
}

// line is a line of the log about a virtual router.
type line struct {
	level           slog.Level
	router, message string
	attrs           []any
}

// logLater queues a line for Advance, which adds the addresses and logs it. It does not make Advance due, so the
// caller also records an event.
func (d *Detector) logLater(level slog.Level, router, message string, attrs ...any) {
	d.lines = append(d.lines, line{level: level, router: router, message: message, attrs: attrs})
}

// record adds an event for the journal to the work.
func (d *Detector) record(e journal.Event, now time.Time) {
	d.work.Events = append(d.work.Events, e)
	d.workSince = now
}

// changeRole adds an event for the role of a router to the work.
func (d *Detector) changeRole(router string, e desired.RoleEvent, now time.Time) {
	d.work.Roles = append(d.work.Roles, RoleEvent{router, e})
	d.workSince = now
}

// reannounce announces the addresses of the routers of which this node is master, if their role needs it.
func (d *Detector) reannounce(v nodeview.View, needs func(desired.Role) bool) {
	for name, role := range v.Roles {
		if role.State == vrrp.Master && needs(role) {
			d.changeRole(name, desired.RoleEvent{Reannounce: true}, v.Now)
		}
	}
}

// reportBegin logs and records that a split brain has begun.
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

// endIfOver reports the end of a split brain if it is over. If this node stays master, it announces its addresses
// again: hosts may have learned the MAC address of the second master.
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
