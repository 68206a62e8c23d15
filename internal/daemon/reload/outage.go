package reload

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// This file decides whether a change that's waiting to be confirmed has caused an outage. That an outage follows a
// change doesn't prove it, and rolling back for nothing would cost the operator a good change in the middle of an
// incident.

const (
	// judgeAfter is how long a change is safe from being rolled back. It lets a reload of the pair finish, and gives a
	// script that takes a service down on purpose the time to run haldir confirm --force.
	judgeAfter = 3 * time.Second
	// rejudgeAfter is the pause after examining an outage that the change didn't cause, because that runs health checks.
	rejudgeAfter = 5 * time.Second
)

// Outage describes which clients aren't being served, as far as this node knows.
type Outage struct {
	// Exists is true if any clients aren't being served, even if the lists below are empty.
	Exists bool
	// Services holds the names of the services that have too few real servers under this node's config.
	Services map[string]bool
	// Routers lists the [[vrrp]] blocks that aren't being served.
	Routers []RouterOutage
}

// RouterOutage describes a [[vrrp]] block whose clients aren't being served.
type RouterOutage struct {
	Name  string
	Cause api.Cause
	// Hindrance is what keeps the node in question from serving, and Missing is a VIP that it lacks. Both may be empty.
	Hindrance hindrance.Hindrance
	Missing   string
	// Here is true if the cause is on this node, and has lasted longer than a reload or an election takes.
	Here bool
	// Failing holds the block's IPVS services whose connections this node has seen fail.
	Failing map[ipvsctl.ServiceKey]bool
	// Down lists the block's trackers that fail on this node, unless it's in maintenance. NeverUp lists those of them
	// that have never passed since they were configured, unless that's because this node isn't the leader.
	Down, NeverUp []config.Tracker
}

// blame says how a config change is related to an outage.
type blame struct {
	// what describes the outage. It's empty if there's none, or if the change didn't cause it.
	what string
	// certain is false if the change concerns what has failed, but this node has no proof that it's the cause. It's
	// also false if a rollback might undo a repair, because only the operator can weigh one outage against another.
	certain bool
}

// or returns the blame that weighs more.
func (b blame) or(other blame) blame {
	if b.certain || other.what == "" {
		return b
	}
	return other
}

// guarded reports whether a change is waiting to be confirmed.
func (r Rollback) guarded() bool { return !r.Until.IsZero() && !r.Changed.IsZero() }

// watchOutage rolls back an unconfirmed change that has caused an outage. It works in the background.
func (r *Reloader) watchOutage(s State, now time.Time) {
	if !s.guarded() || now.Sub(s.Changed) < judgeAfter || !r.judging.TryTake() {
		return
	}
	r.env.Go(func() {
		defer r.judging.Release()
		if now.Before(r.judgeAgain) {
			return
		}
		ctx := r.env.As("haldir: the change caused an outage")
		outage, err := r.node.Outage(ctx)
		if err != nil || !outage.beyond(s.DownBefore).Exists {
			return
		}
		found := r.blame(ctx, s, outage)
		if found.certain && r.undoOutage(ctx, s.Config, found.what) && s.WaitsOnPair() {
			r.undoOnPartners(ctx)
			return
		}
		r.judgeAgain = time.Now().Add(rejudgeAfter)
	})
}

// undoOutage rolls back the config judged, unless an operator has confirmed or replaced it in the meantime. It reports
// whether it did.
func (r *Reloader) undoOutage(ctx context.Context, judged *config.Config, what string) bool {
	if r.takeTurn(ctx) != nil {
		return false
	}
	defer r.turn.Release()
	if s := r.State(); s.Config != judged || !s.guarded() {
		if s.Config != judged && !s.RolledBack.IsZero() { // the other node was quicker
			r.change(func(s *State) { s.Outage = what })
		}
		return false
	}
	r.env.Log.Warn("the unconfirmed change has caused an outage: returning to the previous configuration", "cause", what)
	undone := r.undo(ctx)
	if undone {
		r.change(func(s *State) { s.Outage = what })
	}
	return undone
}

// CheckServed returns an error if clients aren't being served, and the change that's waiting to be confirmed may be the
// cause.
func (r *Reloader) CheckServed(ctx context.Context) error {
	s := r.State()
	if !s.guarded() {
		return nil
	}
	outage, err := r.node.Outage(ctx)
	if err != nil || !outage.beyond(s.DownBefore).Exists {
		return err
	}
	if found := r.blame(ctx, s, outage); found.what != "" {
		return api.Invalid("not confirmed, because clients aren't being served since the change: %s%s",
			found.what, phrase.Remedy("haldir rollback, or haldir confirm --force to keep the change anyway"))
	}
	return nil
}

// blame works out whether the last change in s has caused any part of the outage.
func (r *Reloader) blame(ctx context.Context, s State, outage Outage) blame {
	previous, err := r.loadPrevious(s)
	if err != nil {
		return blame{} // there's no way back either
	}
	since := outage.beyond(s.DownBefore)
	found := r.blamePools(ctx, previous, since.Services)
	for _, router := range since.Routers {
		if found.certain {
			break
		}
		found = found.or(r.blameRouter(ctx, previous, s.Config, router))
	}
	found.certain = found.certain && !s.DownBefore.mayBeRepaired(previous, s.Config, outage.Down(s.Config))
	return found
}

// blamePools blames the change if a pool of the named services works with the previous config's checks and servers, but
// not with the running config's. Adding a service that doesn't work yet costs no client anything.
func (r *Reloader) blamePools(ctx context.Context, previous *config.Config, services map[string]bool) blame {
	if len(services) == 0 {
		return blame{}
	}
	running, err := r.node.Pools(ctx)
	if err != nil {
		return blame{}
	}
	previous, current := changedParts(previous, running.Config)
	was := listeners(previous)
	now := listeners(current)
	suspect := func(key ipvsctl.ServiceKey) bool {
		return was[key] != nil && now[key] != nil && services[now[key].Name]
	}
	// The running config goes last, so that servers that are just recovering don't count against it.
	control := r.tryAll(ctx, running, previous, suspect)
	before := control.Pools(nil)
	couldWork := func(key ipvsctl.ServiceKey) bool { return suspect(key) && !fails(before[key]) }
	trial := desired.NewTrial(running, current)
	trial.Record(r.try(ctx, trial.Share(control, trial.Checks(couldWork))))
	after := trial.Pools(nil)
	possibly := func(key ipvsctl.ServiceKey) bool { return couldWork(key) && fails(after[key]) }
	certainly := func(key ipvsctl.ServiceKey) bool { return possibly(key) && before[key].Quorum == desired.QuorumMet }

	const tooFew = "too few real servers of %s work"
	if names := servicesAt(current, certainly); len(names) > 0 {
		return blame{what: fmt.Sprintf(tooFew, phrase.Few(names)), certain: true}
	}
	return blame{what: phrase.IfSet(tooFew, phrase.Few(servicesAt(current, possibly)))}
}

func fails(p desired.Pool) bool { return p.Below() || p.Unreached }

// listeners returns c's services by the IPVS keys of their listeners.
func listeners(c *config.Config) map[ipvsctl.ServiceKey]*config.Service {
	all := make(map[ipvsctl.ServiceKey]*config.Service, len(c.Services))
	for listen, s := range config.Listeners(c.Services) {
		all[desired.ServiceKey(*s, listen)] = s
	}
	return all
}

// blameRouter blames the change from previous to running if it concerns the cause of a block's outage. A block that the
// change added had no clients to lose.
func (r *Reloader) blameRouter(ctx context.Context, previous, running *config.Config, outage RouterOutage) blame {
	named := func(v config.VRRP) bool { return v.Name == outage.Name }
	was, existed := slicesx.Find(previous.VRRP, named)
	now, exists := slicesx.Find(running.VRRP, named)
	if !existed || !exists {
		return blame{}
	}
	if found := r.blameTrackers(ctx, previous, was, outage); found.what != "" {
		return found
	}
	failedNewUnit := func(unit string) bool {
		return outage.Hindrance.Subjects.Has(unit) && !slices.Contains(was.Units, unit)
	}
	lacksNewVIP := func(a netif.Address) bool {
		return a.Prefix.Addr().String() == outage.Missing && !slices.Contains(heldBy(was), a)
	}
	what := ""
	switch {
	case outage.Cause == api.CauseTraffic:
		return blameForwarding(previous, running, outage)
	case outage.Cause == api.CauseResource && slices.ContainsFunc(now.Units, failedNewUnit):
		what = "a new unit of " + now.Name + " has failed"
	case slices.ContainsFunc(heldBy(now), lacksNewVIP):
		what = "the VIP " + outage.Missing + " can't be added"
	case was.Interface != now.Interface && (outage.Cause == api.CauseNetwork || outage.Cause == api.CauseHost):
		what = now.Name + " doesn't work on " + now.Interface
	default:
		return blame{}
	}
	return blame{what: what, certain: outage.Here}
}

// heldBy returns the addresses that a block's master holds.
func heldBy(block config.VRRP) []netif.Address {
	return slices.Concat(slicesx.Map(block.Routers(), desired.HeldAddresses)...)
}

// blameTrackers blames the change if it added a tracker that has never passed, while the block's previous trackers
// still pass. was is that block in the previous config.
func (r *Reloader) blameTrackers(
	ctx context.Context, previous *config.Config, was config.VRRP, outage RouterOutage,
) blame {
	ids := slicesx.Map(previous.Trackers(was), config.Tracker.ID)
	isOld := func(t config.Tracker) bool { return slices.Contains(ids, t.ID()) }
	if len(outage.NeverUp) == 0 || slices.ContainsFunc(outage.Down, isOld) {
		return blame{}
	}
	ofBlock := func(t healthcheck.Target) bool { return slices.Contains(ids, t.ID) }
	checks := slicesx.Filter(desired.NewProbes(previous).Targets, ofBlock)
	verdicts := r.try(ctx, checks)
	for _, v := range verdicts {
		if v.Status == healthcheck.Down {
			return blame{}
		}
	}
	what := fmt.Sprintf("the new tracker %s of %s fails", outage.NeverUp[0].Name(), was.Name)
	return blame{what: what, certain: len(verdicts) == len(checks)}
}

// blameForwarding blames the change if connections fail at a listener that no longer reaches any real server the way it
// did before.
func blameForwarding(previous, running *config.Config, outage RouterOutage) (found blame) {
	was := listeners(previous)
	for key, now := range listeners(running) {
		failsHere := outage.Failing[key]
		mayFail := failsHere || (now.VRRP == outage.Name && !outage.Here)
		if mayFail && was[key] != nil && !sharesPath(was[key], now) {
			found = found.or(blame{what: "connections to " + now.Name + " do not complete", certain: failsHere})
		}
	}
	return found
}

// sharesPath reports whether two versions of a service send clients to at least one real server in the same way.
func sharesPath(was, now *config.Service) bool {
	sameMode := was.Forward == now.Forward && was.Redirect == now.Redirect
	if !sameMode || !slices.Equal(was.Sources, now.Sources) || was.Attributes.Tunnel != now.Attributes.Tunnel {
		return false
	}
	type path struct {
		server string
		upper  uint32
	}
	used := make(map[path]bool)
	for _, real := range was.Real {
		used[path{real.String(), real.Upper}] = real.Weight > 0
	}
	return slices.ContainsFunc(now.Real, func(real config.Real) bool {
		return real.Weight > 0 && used[path{real.String(), real.Upper}]
	})
}
