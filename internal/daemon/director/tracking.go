package director

import (
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/track"
)

// tracking owns the states of the trackers and the effective priorities that follow from them.
type tracking struct {
	priorities map[string]track.EffectivePriority // by the name of the virtual router
	links      map[desired.InterfaceTracker]*track.Debounce
	lacks      lacks
	// proven contains the trackers that have been up on this node at least once since they were configured; see
	// TrackerStates.Factor. It is saved with the health of the real servers, because it has to outlive a crash and a
	// reboot. It is replaced, never changed.
	proven map[string]bool
	proofs uint64 // how often proven has changed
	// misdirected is the value of TrackerStates.Misdirected. It is replaced, never changed.
	misdirected map[string]bool

	loaded time.Time // when the running configuration was loaded
	stale  bool      // the applier has met or lost a trouble
	due    time.Time // when the priorities change even without an event; zero if they do not
}

func newTracking() tracking { return tracking{lacks: make(lacks)} }

// firstCheckTimeout is how long a router that has just started waits for the first result of a tracker with a weight.
const firstCheckTimeout = 10 * time.Second

// derivePriorities computes the effective priorities.
func (d *Director) derivePriorities(now time.Time) {
	t, x := &d.tracking, d.index
	states, next := d.trackerStates(now)
	if proven, added := states.Prove(x.Config, x.Routers); added || len(proven) != len(states.Proven) {
		t.proven = proven
		states.Proven = proven
		t.proofs++
	}
	before := t.priorities
	next = desired.Earlier(next, t.lacks.update(hostFacts{d.roles.view(), &d.links, d.host.applier.Outcome()}, now))
	t.priorities = desired.EffectivePriorities(x.Config, x.Routers, states, before)
	lacking := make(map[string]string)
	for i := 0; i < len(x.Routers) && len(t.lacks) > 0; i++ {
		if v := x.Routers[i]; v.Priority != 0 {
			if what := t.lacks.of(x.MovingWith(v)); what != "" {
				t.priorities[v.Name] = t.priorities[v.Name].WithLack(what)
				lacking[v.Name] = what
			}
		}
	}
	for i := range x.Own {
		name := x.Own[i].Name
		p := t.priorities[name]
		if p.Waiting && !states.Late {
			next = desired.Earlier(next, t.loaded.Add(firstCheckTimeout))
		}
		if last, known := before[name]; p != last && (known || p.Why != "") {
			d.Log.Debug("effective priority",
				"router", name, "priority", p.Priority, "eligible", p.Eligible, "why", p.Why)
		}
	}
	d.logbook.Trackers(states, lacking)
	t.due, t.stale = next, false
}

// trackerStates returns the states of the trackers, and the next time at which a state changes even without an event.
// Zero means never.
func (d *Director) trackerStates(now time.Time) (r desired.TrackerStates, next time.Time) {
	t := &d.tracking
	r = desired.TrackerStates{
		Health:  d.health.verdicts,
		Pools:   d.host.desired.Pools,
		Numbers: d.health.numbers,
		Proven:  t.proven,
		Late:    now.Sub(t.loaded) >= firstCheckTimeout,
	}
	r.Misdirected = t.misdirected
	r.Links, next = t.readLinks(now, d.index.Config, &d.links)
	return r, next
}

// readLinks returns the states of the tracked interfaces, and the next time at which a state changes even without an
// event. Zero means never.
func (t *tracking) readLinks(
	now time.Time, c *config.Config, links *links,
) (states map[desired.InterfaceTracker]track.Status, next time.Time) {
	states = make(map[desired.InterfaceTracker]track.Status)
	used := make(map[desired.InterfaceTracker]*track.Debounce)
	for _, v := range c.Blocks() {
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
