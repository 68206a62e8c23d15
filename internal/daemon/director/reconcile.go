package director

import (
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/node"
)

// reconcile ends each turn of the loop. It derives what follows from the recorded facts, and then makes each output follow. No step
// calls another, and each passes on only what differs. A step that changes an input makes the loop turn again.
func (d *Director) reconcile(now time.Time) {
	// Time and evidence become facts.
	d.watchSplitBrain(now)
	due := node.Reached(d.resources.Next(), now)
	if due || node.Reached(d.roles.due, now) {
		d.roles.advance(now) // a role may have waited for its resources
	}
	due = due || node.Reached(d.cluster.Next(), now) || len(d.links.news) > 0 || d.tracking.stale || node.Reached(desired.Earlier(d.offers.due, d.logbook.Next()), now)
	if d.cluster.Advance(now) {
		d.touch()
		d.pair.Wake()
	}
	derived := d.stale(now)
	if !derived && !due {
		return
	}

	if derived {
		d.deriveState(now)
	}
	if d.deriveOffers(now) { // they depend on the pools, and the host depends on them
		d.deriveState(now)
		derived = true
	}
	if derived || d.tracking.stale {
		d.derivePriorities(now)
	}
	v := d.view(now)
	d.syncResources(v)
	d.syncFiles(v) // first, so that the director that follows a crash knows what this one has begun
	d.syncSpeaker(v)
	d.syncHost()
	d.syncListeners()
	d.syncChecker()
	d.syncPeers(v)
	d.syncHooks(v, derived)
	d.logbook.Advance(v) // after the outputs, because the log may be slow
	d.wakeWaiters()
}

// touch records that an input of the desired state has changed.
func (d *Director) touch() { d.host.stale = true }

// stale reports whether the desired state has to be derived again.
func (d *Director) stale(now time.Time) bool {
	return d.host.stale || d.roles.stale || d.orders.Revision() != d.host.orders || node.Reached(d.host.due, now) || node.Reached(d.tracking.due, now)
}
