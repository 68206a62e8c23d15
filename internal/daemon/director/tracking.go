package director

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/vrrp"
)

// tracking owns the states of the trackers and the effective priorities that follow from them.
type tracking struct {
	priorities map[string]track.EffectivePriority // by the name of the virtual router
	sent       map[string]speaker.Standing        // the priorities sent to the speaker; nil until it is configured
	links      map[desired.InterfaceTracker]*track.Debounce
	numbers    map[string]int // the last number that a check has read, by the ID of its target
	// proven contains the trackers that have been up on this node at least once since they were configured; see
	// TrackerStates.Factor. It is saved with the health of the real servers, because it has to outlive a crash and a
	// reboot. It is replaced, never changed.
	proven map[string]bool
}

// firstCheckBound is how long a router that has just started waits for the first result of a tracker with a weight.
const firstCheckBound = 10 * time.Second

// updatePriorities computes the effective priorities and sends the changed ones to the speaker. It returns the time at
// which they change again even without an event. Zero means never.
func (d *Director) updatePriorities(now time.Time) (next time.Time) {
	r, next := d.trackerStates(now)
	if proven, added := r.Prove(d.config, d.index().routers); added || len(proven) != len(r.Proven) {
		d.tracking.proven, r.Proven = proven, proven
		d.health.changes++ // saveHealth saves it
	}
	before := d.tracking.priorities
	next = desired.Earlier(next, d.updateLacks(now))
	d.tracking.priorities = desired.EffectivePriorities(d.config, d.index().routers, r, before)
	for _, v := range d.index().routers {
		if what := d.lackOf(v); what != "" && v.Priority != 0 {
			d.tracking.priorities[v.Name] = d.tracking.priorities[v.Name].WithLack(what)
		}
	}
	for _, router := range d.routers() {
		s, last := d.tracking.priorities[router.Name], before[router.Name]
		if s.Waiting && !r.Late {
			next = desired.Earlier(next, d.loaded.Add(firstCheckBound))
		}
		if _, known := before[router.Name]; s != last && (known || s.Why != "") {
			d.Log.Info("effective priority", "router", router.Name, "priority", s.Priority, "eligible", s.Eligible, "why", s.Why)
		}
		d.sendStanding(&router)
	}
	return next
}

// sendStanding sends the priority and eligibility of a router to the speaker if they have changed.
func (d *Director) sendStanding(r *vrrp.RouterConfig) {
	now := speaker.Standing{Router: r.Name, Priority: r.Priority, Ineligible: r.Ineligible}
	if d.tracking.sent != nil && d.tracking.sent[r.Name] != now {
		d.tracking.sent[r.Name] = now
		d.send(d.Speaker, speaker.KindStanding, r.Name, now)
	}
}

// trackerStates returns the states of the trackers, and the next time at which a state changes even without an event.
// Zero means never.
func (d *Director) trackerStates(now time.Time) (r desired.TrackerStates, next time.Time) {
	r = desired.TrackerStates{
		Health: d.health.verdicts, Pools: d.desired.Pools, Numbers: d.tracking.numbers, Proven: d.tracking.proven, Late: now.Sub(d.loaded) >= firstCheckBound,
	}
	r.Links, next = d.tracking.readLinks(now, d.config, &d.links)
	return r, next
}

// readLinks returns the states of the tracked interfaces, and the next time at which a state changes even without an
// event. Zero means never.
func (t *tracking) readLinks(now time.Time, c *config.Config, links *links) (states map[desired.InterfaceTracker]track.Status, next time.Time) {
	states = make(map[desired.InterfaceTracker]track.Status)
	used := make(map[desired.InterfaceTracker]*track.Debounce)
	for _, v := range c.VRRP {
		for _, tracker := range c.Trackers(v) {
			if tracker.Kind != config.TrackInterface {
				continue
			}
			key := desired.InterfaceTrackerOf(tracker)
			link := t.links[key]
			if link == nil {
				link = &track.Debounce{UpDelay: tracker.UpDelay, DownDelay: tracker.DownDelay}
			}
			used[key] = link
			// After the first complete list, an interface that is not in it does not exist.
			if up, known := links.up[tracker.Subject]; known || links.synced {
				link.See(now, up)
			}
			states[key] = link.Status()
			due, _ := link.Deadline()
			next = desired.Earlier(next, due)
		}
	}
	t.links = used
	return states, next
}

// recordNumber stores the number that a check has read. It reports whether the number has changed.
func (t *tracking) recordNumber(v healthcheck.Verdict) bool {
	if v.Reason != track.ReasonNumber {
		return false // the check failed: the last number remains valid
	}
	n, err := strconv.Atoi(v.Detail)
	before, known := t.numbers[v.ID]
	if err != nil || known && before == n {
		return false
	}
	t.numbers[v.ID] = n
	return true
}

// tracksLink reports whether a router's priority depends on an interface.
func (d *Director) tracksLink(name string) bool {
	return slices.ContainsFunc(d.config.VRRP, func(v config.VRRP) bool {
		return slices.ContainsFunc(d.config.Trackers(v), func(t config.Tracker) bool {
			return t.Kind == config.TrackInterface && t.Subject == name
		})
	})
}

// viewTracking returns a copy of the tracking state for a status report.
func (d *Director) viewTracking(now time.Time) status.Tracking {
	r, _ := d.trackerStates(now)
	r.Health, r.Numbers = maps.Clone(r.Health), maps.Clone(r.Numbers)
	v := status.Tracking{Readings: r, Since: make(map[desired.InterfaceTracker]time.Time), Reports: d.notifications.Reports()}
	for key, link := range d.tracking.links {
		v.Since[key] = link.Since()
	}
	return v
}

// routers returns the virtual routers of this node with their effective priorities and eligibility.
func (d *Director) routers() []vrrp.RouterConfig {
	routers := slices.Clone(d.index().own)
	for i := range routers {
		r := &routers[i]
		r.Ineligible = d.ineligible(r.Name)
		r.Priority = cmp.Or(d.tracking.priorities[r.Name].Priority, r.Priority)
		if d.roles.moves[config.Block(r.Name)].waits {
			r.Preempt, r.LastResort = false, false // see unitSet.wanted
		}
	}
	return routers
}

// ineligible returns why a router must not be master, or "" if it may be master. A master stays eligible while it stops
// its units.
func (d *Director) ineligible(router string) vrrp.Reason {
	why := d.barred(router)
	if why != "" && d.stopsUnits(router) {
		return ""
	}
	return why
}

// barred returns why a router should not be master; empty if there is no such reason.
func (d *Director) barred(router string) vrrp.Reason {
	s, known := d.tracking.priorities[router]
	switch {
	case d.maintenance != nil:
		return vrrp.ReasonMaintenance
	case !known || s.Eligible:
		return ""
	case s.Waiting:
		return vrrp.ReasonWaiting
	}
	return vrrp.ReasonTracker
}
