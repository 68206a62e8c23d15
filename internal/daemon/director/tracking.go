package director

import (
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/timex"
)

// tracking owns the states of the trackers and the effective priorities that follow from them.
type tracking struct {
	priorities map[string]track.EffectivePriority           // by the name of the virtual router
	links      map[desired.InterfaceTracker]*track.Debounce // delays the changes of each tracked interface
	lacks      lackRecords
	// proven contains the trackers that have been up on this node at least once since they were configured; see
	// TrackerStates.Factor. It is saved with the health of the real servers, because it has to outlive a crash and a
	// reboot. It is replaced, never changed.
	proven        map[string]bool
	provenChanges uint64 // how often proven has changed
	// misdirected contains the targets of the trackers whose servers listen only at a virtual address. It is replaced,
	// never changed.
	misdirected map[string]bool

	loadedAt time.Time // when the running configuration was loaded
	stale    bool      // the applier's errors or misdirected have changed, so the priorities have to be derived again
	due      time.Time // when the priorities change even without an event; zero if they do not
}

func newTracking() tracking { return tracking{lacks: make(lackRecords)} }

// firstCheckTimeout is how long a router that has just started waits for the first result of a tracker with a weight.
const firstCheckTimeout = 10 * time.Second

// derivePriorities computes the effective priorities.
func (d *Director) derivePriorities(now time.Time) {
	t := &d.tracking
	index := d.index
	d.watchTrackers(now)
	states, next := d.trackerStates(now)
	proven, added := states.Prove(index.Config, index.Routers)
	provenChanged := added || len(proven) != len(states.Proven)
	if provenChanged {
		t.proven = proven
		states.Proven = proven
		t.provenChanges++
	}

	before := t.priorities
	facts := d.hostFacts(d.roles.view())
	lacksDue := t.lacks.update(facts, now)
	next = timex.Earlier(next, lacksDue)
	t.priorities = desired.EffectivePriorities(index.Config, index.Routers, states, before)
	lacking := t.applyLacks(index)

	for i := range index.Own {
		name := index.Own[i].Name
		p := t.priorities[name]
		if p.Waiting && !states.Late {
			waitEnds := t.loadedAt.Add(firstCheckTimeout)
			next = timex.Earlier(next, waitEnds)
		}
		last, known := before[name]
		if p.Faulty != last.Faulty || p.LastResort != last.LastResort {
			d.lingers.Next = now // it has seen only the previous priority
		}
		worthLogging := known || p.Why != ""
		if p != last && worthLogging {
			d.Log.Debug("effective priority",
				"router", name, "priority", p.Priority, "eligible", p.Eligible, "why", p.Why)
		}
	}
	d.alertLog.Trackers(states, lacking)
	t.due = next
	t.stale = false
}

// applyLacks makes the routers that this host cannot serve a last resort. It returns the lack of each, by its name.
func (t *tracking) applyLacks(index *nodeview.Index) map[string]string {
	lacking := make(map[string]string)
	if len(t.lacks) == 0 {
		return lacking
	}
	for _, v := range index.Routers {
		if !v.RunsHere() {
			continue
		}
		blocks := index.MovingWith(v)
		if what := t.lacks.firstReason(blocks); what != "" {
			t.priorities[v.Name] = t.priorities[v.Name].WithLack(what)
			lacking[v.Name] = what
		}
	}
	return lacking
}

// trackerStates returns the states of the trackers, and the next time at which a state changes even without an event.
// Zero means never.
func (d *Director) trackerStates(now time.Time) (states desired.TrackerStates, next time.Time) {
	t := &d.tracking
	states = desired.TrackerStates{
		Health:  d.health.verdicts,
		Pools:   d.host.desired.Pools,
		Numbers: d.health.numbers,
		Proven:  t.proven,
		Late:    now.Sub(t.loadedAt) >= firstCheckTimeout,
	}
	states.Misdirected = t.misdirected
	states.NoResult = d.elections.Trackers.NoResult
	states.Slow = d.elections.Trackers.Slow
	states.Links, next = t.readLinks(now, d.index.Config, &d.links)
	return states, next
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
			next = timex.Earlier(next, due)
		}
	}
	t.links = used
	return states, next
}
