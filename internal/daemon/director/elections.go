package director

import (
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// decideElections decides how each virtual router takes part in the VRRP election: with which priority, and whether it
// may preempt. The rules are in package policy, and syncSpeaker sends the result to the speaker.
func (d *Director) decideElections(v nodeview.View) {
	facts := func() eligibility.Facts {
		inputs := d.eligibilityInputs(v)
		return inputs.Facts()
	}
	d.elections.Advance(v, d.resources.Set, facts)
}

// watchTrackers passes the trackers' latest check results to the election policy. If that changes which trackers count
// as slow or as having no result, it marks the priorities stale.
func (d *Director) watchTrackers(now time.Time) {
	if changed := d.elections.WatchTrackers(d.view(now), d.health.verdicts); changed {
		d.tracking.stale = true
	}
}

// startAutomaticHandovers starts a background handover of the routers that this master should give up without an
// operator asking. That happens if the policy says so (see policy.GiveWay), if the router's units or cloud address
// keep failing and another node can take over, or if a better node is waiting for the units to stop.
// It does nothing while a handover or a similar procedure is running.
func (d *Director) startAutomaticHandovers(v nodeview.View) {
	if d.handover.Busy() {
		return
	}
	routers := d.elections.GiveWay(v)
	if len(routers) == 0 {
		d.handover.Offer(d.resources.Offer(v))
		return
	}
	cause := "a tracker has no result here, and those of another node pass"
	switch v.Decisions[routers[0].Name].Reason {
	case policy.Stranded:
		cause = "a tracked server is down here, and up on another node"
	case policy.LacksPort:
		cause = "clients can't use one of their ports here, but can on another node"
	}
	names := safetext.List(slicesx.Map(routers, func(r config.VRRP) string { return r.Name }))
	d.Log.Warn("handing over", "node", v.Config.Node, "router", names, "cause", cause)
	d.record(journal.Event{
		Kind: journal.KindOperator, Subject: "failover", To: "begins", By: "haldir", Reason: cause, Detail: names,
	})
	d.handover.Offer(routers)
}
