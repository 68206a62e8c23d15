package director

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/vrrp"
)

// tracking holds the state of the config's trackers, and the effective VRRP priorities that result from them and from
// what this host lacks. It has nothing to do with conntrack.
type tracking struct {
	priorities map[string]track.EffectivePriority           // by virtual router name
	links      map[desired.InterfaceTracker]*track.Debounce // applies each interface tracker's up and down delays
	lacks      lackRecords
	// proven contains the trackers that have been up on this node at least once since they were configured; see
	// desired.TrackerStates.Factor. It's saved in the health cache, because it has to survive a crash or a reboot. The
	// map is replaced, never modified.
	proven        map[string]bool
	provenChanges uint64 // how often proven has changed
	// misdirected contains the target IDs of the trackers whose server only listens on a VIP, and so not where the
	// tracker checks. The map is replaced, never modified.
	misdirected map[string]bool
	restarts    track.Restarts

	loadedAt time.Time // when the running config was loaded
	// heldUntil is when the priorities of backups may rise again after a rollback; see holdBackups.
	heldUntil time.Time
	stale     bool      // the priorities have to be derived again, even if the desired state doesn't
	due       time.Time // when the priorities next change even without an event; zero means never
}

func newTracking() tracking {
	return tracking{lacks: make(lackRecords), restarts: make(track.Restarts)}
}

// firstCheckTimeout is how long after the config is loaded a router waits for a weighted tracker's first result.
const firstCheckTimeout = 10 * time.Second

// derivePriorities computes each virtual router's effective priority and eligibility from its configured priority, its
// trackers and any prerequisites that this host is missing. It reports whether a fault has begun or ended.
func (d *Director) derivePriorities(now time.Time) (faultsChanged bool) {
	t := &d.tracking
	index := d.index
	d.watchTrackers(now)
	states, next := d.trackerStates(now)
	if len(t.restarts) > 0 {
		next = timex.Earlier(next, t.restarts.Advance(now, d.hooks.notifier.RoleScriptsRanUntil(now)))
	}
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
	if now.Before(t.heldUntil) {
		t.holdBackups(before, d.roles.byName)
		next = timex.Earlier(next, t.heldUntil)
	}

	for i := range index.Own {
		name := index.Own[i].Name
		p := t.priorities[name]
		if p.Waiting && !states.Late {
			waitEnds := t.loadedAt.Add(firstCheckTimeout)
			next = timex.Earlier(next, waitEnds)
		}
		last, known := before[name]
		if p.Faulty != last.Faulty || p.LastResort != last.LastResort {
			faultsChanged = true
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
	return faultsChanged
}

// rollbackHold is how long the master has to roll back a pair change too, and to check its restored trackers.
const rollbackHold = 5 * time.Second

// holdBackups keeps the routers that are backups from doing better than before. The nodes of a pair roll back one after
// the other, so a backup could otherwise take over from a master that's about to recover in the same way.
func (t *tracking) holdBackups(before map[string]track.EffectivePriority, roles map[string]desired.Role) {
	for name, p := range t.priorities {
		last := before[name]
		improves := p.Priority > last.Priority || (last.Faulty && !p.Faulty)
		if roles[name].State == vrrp.Backup && last.Eligible && p.Eligible && improves {
			t.priorities[name] = last
		}
	}
}

// applyLacks lowers this node to a last resort for each router that the host is missing a prerequisite for, or that
// moves together with such a router. It returns a description of what's missing, by router name.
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

// trackerStates returns the current state of all trackers, and when one will next change even without an event (zero
// means never).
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
	states.Restarts = t.restarts
	states.NoResult = d.elections.Trackers.NoResult
	states.Slow = d.elections.Trackers.Slow
	states.Links, next = t.readLinks(now, d.index.Config, &d.links)
	return states, next
}

// watchRestarts tells tracking.restarts about a verdict for something that a notify script can restart. Call it before
// the verdict is recorded.
func (d *Director) watchRestarts(v healthcheck.Verdict, now time.Time) {
	tracker := d.index.Checks[v.ID]
	switch mayWatchServer := tracker.OfServer() || tracker.Kind == config.TrackScript; {
	case !mayWatchServer || tracker.Leader:
	case v.Status == healthcheck.Up:
		d.tracking.restarts.Recover(v.ID, now)
	case v.Status == healthcheck.Down && d.health.verdicts[v.ID].Status == healthcheck.Up:
		c := tracker.Check
		failing := time.Duration(c.Fall-1)*max(c.Every, v.Duration) + v.Duration
		ranUntil := d.hooks.notifier.RoleScriptsRanUntil(now)
		onMaster := slices.ContainsFunc(tracker.Routers, func(name string) bool { return d.roles.byName[name].Holds() })
		d.tracking.restarts.Fail(v.ID, now.Add(-failing), time.Duration(c.Rise)*c.Every, ranUntil, onMaster)
	}
}

// readLinks returns the state of each interface tracker after its up and down delays are applied, and when the next
// delay expires (zero means never). It forgets trackers that are no longer in c.
func (t *tracking) readLinks(
	now time.Time, c *config.Config, links *links,
) (states map[desired.InterfaceTracker]track.Status, next time.Time) {
	states = make(map[desired.InterfaceTracker]track.Status)
	used := make(map[desired.InterfaceTracker]*track.Debounce)
	for v := range c.OnePerGroup(c.Blocks()) {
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
			// Once the initial list of interfaces is complete, one that isn't on it doesn't exist, and counts as down.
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
