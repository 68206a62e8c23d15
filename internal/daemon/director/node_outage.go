package director

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/answers"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/daemon/reload"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// This file has the methods of reload.Node with which a reload finds out what it does to clients.

func (n reloadNode) Pools(ctx context.Context) (in desired.Inputs, err error) {
	err = n.d.doUnlessStopping(ctx, func() error {
		in = n.d.poolInputs(time.Now())
		in.Roles, in.UpSince, in.Newcomers = nil, nil, nil // these belong to the loop, and a trial needs none of them
		in.Health = maps.Clone(in.Health)
		in.Overrides = slices.Clone(in.Overrides)
		return nil
	})
	return in, err
}

func (n reloadNode) TryChecks(ctx context.Context, checks []healthcheck.Target) map[string]healthcheck.Verdict {
	d := n.d
	request := func() uint64 {
		id := d.checker.trials.newID()
		send(d.Checker, d.Log, checker.KindTrial, strconv.FormatUint(id, 10), checker.Trial{ID: id, Targets: checks})
		return id
	}
	result, err := d.checker.trials.await(ctx, &d.eventLoop, "checker", checker.TrialTimeout+checkerTimeout, request)
	if err != nil && ctx.Err() == nil {
		d.Log.Warn("cannot try the health checks of a config change", "error", err)
	}
	return result.Verdicts
}

func (n reloadNode) Outage(ctx context.Context) (outage reload.Outage, err error) {
	err = n.d.doUnlessStopping(ctx, func() error {
		outage = n.d.outage(time.Now())
		return nil
	})
	return outage, err
}

// outage returns which clients aren't being served. It must run on the loop.
func (d *Director) outage(now time.Time) reload.Outage {
	v := d.view(now)
	inputs := d.eligibilityInputs(v)
	inputs.Answers = answers.Report{} // our config has no part in what the proxy answers, so a rollback wouldn't help
	facts := inputs.Facts()
	verdict := pairverdict.Judge(facts)
	outage := reload.Outage{Exists: !verdict.Served, Services: make(map[string]bool)}

	masters := make(map[string]string) // by block; only those with a working master
	if outage.Exists {
		parts := make(map[string]pairverdict.Part)
		for _, p := range pairverdict.Parts(facts, verdict) {
			parts[p.Name] = p
		}
		for i, r := range facts.Routers {
			if p := parts[r.Name]; p.State == api.PairNotServed || p.State == api.PairCutOff {
				outage.Routers = append(outage.Routers, d.routerOutage(v.Config.VRRP[i], r, p, now))
			} else if master, found := r.Master(); found {
				masters[r.Name] = master.Node
			}
		}
	}

	unserved := make(map[string][]string) // the nodes with this config that reach too few real servers, by service
	for _, n := range facts.Nodes {
		for _, service := range n.Unserved {
			if !n.OtherConfig {
				unserved[service] = append(unserved[service], n.Name)
			}
		}
	}
	for _, service := range desired.Unserved(v.Config, v.Pools, v.Roles) { // anycast has no entries in facts.Nodes
		unserved[service] = append(unserved[service], v.Config.Node)
	}
	for i := range v.Config.Services {
		s := &v.Config.Services[i]
		if len(unserved[s.Name]) == 0 || (verdict.Served && !v.Config.IsAnycast(s.VRRP)) {
			continue
		}
		// Without a master, it's this node's pool that counts, because a service tracker may keep it from taking over.
		if slices.Contains(unserved[s.Name], cmp.Or(masters[s.VRRP], v.Config.Node)) {
			outage.Services[s.Name] = true
			outage.Exists = true
		}
	}
	return outage
}

// routerOutage describes the outage of a block, given the facts about it and its part of the verdict.
func (d *Director) routerOutage(
	block config.VRRP, r eligibility.Router, p pairverdict.Part, now time.Time,
) reload.RouterOutage {
	c := d.index.Config
	lasted := d.peerTable.verdict.Troubles()[p.Name] == p.State
	outage := reload.RouterOutage{
		Name:      block.Name,
		Cause:     p.Cause.Name,
		Hindrance: p.Cause.Hindrance,
		Missing:   pairverdict.LackedAddress(r.At(p.Cause.Node)),
		Here:      p.Cause.Node == c.Node && lasted,
		Failing:   make(map[ipvsctl.ServiceKey]bool),
	}
	if p.Cause.Name == api.CauseTraffic {
		for listen, s := range config.Listeners(c.Services) {
			if key := desired.ServiceKey(*s, listen); s.VRRP == block.Name && d.clients.report.Services[key].Outage {
				outage.Failing[key] = true
			}
		}
	}
	if d.maintenance != nil || !block.RunsHere() {
		return outage
	}
	states, _ := d.trackerStates(now)
	for _, t := range c.Trackers(block) {
		f := states.Factor(c, block, t)
		keepsFromServing := t.Weight == 0 || f.Server
		if f.Status != track.Down || !keepsFromServing {
			continue
		}
		outage.Down = append(outage.Down, t)
		if !states.Proven[t.ID()] && !f.NotLeader {
			outage.NeverUp = append(outage.NeverUp, t)
		}
	}
	return outage
}
