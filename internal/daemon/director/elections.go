package director

import (
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// decideElections asks the policy about each virtual router.
func (d *Director) decideElections(v nodeview.View) {
	facts := func() eligibility.Facts {
		inputs := d.eligibilityInputs(v)
		return inputs.Facts()
	}
	d.elections.Advance(v, d.resources.Set, facts)
}

// watchTrackers shows the policy the latest checks of the trackers.
func (d *Director) watchTrackers(now time.Time) {
	if changed := d.elections.WatchTrackers(d.view(now), d.health.verdicts); changed {
		d.tracking.stale = true
	}
}

// startAutomaticHandovers hands over the routers that this master gives up by itself, unless another procedure runs.
func (d *Director) startAutomaticHandovers(v nodeview.View) {
	if d.handover.Busy() {
		return
	}
	unsure := d.elections.GiveWay(v)
	if len(unsure) == 0 {
		d.handover.Offer(d.resources.Offer(v))
		return
	}
	const cause = "a tracker has no result here, and those of another node pass"
	names := safetext.List(slicesx.Map(unsure, func(r config.VRRP) string { return r.Name }))
	d.Log.Warn("handing over", "node", v.Config.Node, "router", names, "cause", cause)
	d.record(journal.Event{
		Kind: journal.KindOperator, Subject: "failover", To: "begins", By: "haldir", Reason: cause, Detail: names,
	})
	d.handover.Offer(unsure)
}
