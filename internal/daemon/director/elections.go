package director

import (
	"cmp"
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/peermsg"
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

// startAutomaticHandovers starts a background handover of the routers that the policy wants this master to give up; see
// policy.GiveWay. It does nothing while a handover or a similar procedure is running.
func (d *Director) startAutomaticHandovers(v nodeview.View) {
	if v.Stopping || d.handover.Busy() {
		return
	}
	routers := d.elections.GiveWay(v)
	by := peermsg.ByPreemption
	for _, r := range routers {
		decision := v.Decisions[r.Name]
		switch decision.Reason {
		case policy.NoResources:
			by = peermsg.ByHaldir
			d.resources.GaveWay(r.Name, v.Now)
		case policy.Outclassed:
			by = peermsg.ByHaldir
			d.explainHandover(v, r.Name, fmt.Sprintf("%s on %s, unlike on %s", decision.Fault, v.Config.Node, decision.Successor))
		case policy.Displaced:
			by = cmp.Or(decision.Memory.CededBy, by) // an operator's failover stands as it was
			d.explainHandover(v, r.Name, "the previous master is back from a pause that max_pause covers")
		}
	}
	d.handover.Offer(routers, by)
}

// explainHandover logs and records why this master is handing a router over without a command.
func (d *Director) explainHandover(v nodeview.View, router, cause string) {
	d.Log.Warn("handing over", "node", v.Config.Node, "router", router, "cause", cause)
	d.record(journal.Event{
		Kind: journal.KindOperator, Subject: "failover", To: "begins", By: "haldir", Reason: cause, Detail: router,
	})
}
