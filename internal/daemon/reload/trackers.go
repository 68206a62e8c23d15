package reload

import (
	"context"
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/preflight"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// trackerAttempts is how often a trial runs a tracker's check before it gives up. That takes a few seconds, in which a
// server that was restarted just before the reload can come up.
const trackerAttempts = 8

// newTracker is a tracker that a reload adds to a block, or changes there.
type newTracker struct {
	config.Tracker
	block config.VRRP
	// serving is true if this node holds the block's VIPs and its clients are being served.
	serving bool
}

// tryTrackers tries the new and changed trackers of a candidate. It returns a line for each one that fails or has no
// result, and the names of the blocks that this node serves now but for which one of them fails.
func (r *Reloader) tryTrackers(ctx context.Context, next Candidate) (lines, failingBlocks []string, err error) {
	trackers := newTrackers(r.State().Config, next)
	if len(trackers) == 0 {
		return nil, nil, nil
	}
	states, err := r.statesOf(ctx, next, trackers)
	if err != nil {
		return nil, nil, err
	}

	var explainer preflight.TrackerExplainer
	for _, t := range trackers {
		f := states.Factor(next.Config, t.block, t.Tracker)
		verdict, tried := states.Health[t.Target()]
		line := ""
		switch {
		case t.Check != nil && !tried:
			line = fmt.Sprintf("tracker %s could not be tried in advance", t.Name())
		case f.Status != track.Down, f.NotLeader && !t.serving: // it's normal for a backup not to be the leader
		default:
			line = explainer.Explain(t.Tracker, verdict)
			if t.serving {
				failingBlocks = append(failingBlocks, t.block.Name)
			}
		}
		if line != "" && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines, slices.Compact(failingBlocks), nil
}

// statesOf runs the checks of the trackers, and returns their verdicts along with the states of the interfaces and
// services that the other trackers follow.
func (r *Reloader) statesOf(ctx context.Context, next Candidate, trackers []newTracker) (desired.TrackerStates, error) {
	running, err := r.node.Pools(ctx)
	if err != nil {
		return desired.TrackerStates{}, err
	}
	states := desired.TrackerStates{Pools: running.Pools, Links: make(map[desired.InterfaceTracker]track.Status)}
	wanted := make(map[string]bool)
	for _, t := range trackers {
		wanted[t.Target()] = true
		if t.Kind == config.TrackInterface && next.LinksUp != nil && !next.LinksUp[t.Subject] {
			states.Links[desired.InterfaceTrackerOf(t.Tracker)] = track.Down
		}
	}
	isWanted := func(check healthcheck.Target) bool { return wanted[check.ID] }
	checks := slicesx.Filter(desired.NewProbes(next.Config).Targets, isWanted)
	for i := range checks {
		checks[i].Fall = max(checks[i].Fall, trackerAttempts)
	}
	states.Health = r.try(ctx, checks)
	return states, nil
}

// newTrackers returns the trackers that the blocks on this node have in the candidate, but don't have with the same
// check and weight in the running config.
func newTrackers(running *config.Config, next Candidate) (added []newTracker) {
	serving := make(map[string]bool)
	for router, role := range next.Inputs.Roles {
		if block := config.Block(router); role.Holds() && !next.Down.hasBlock(block) {
			serving[block] = true
		}
	}
	before := make(map[string][]config.Tracker)
	for _, v := range running.Blocks() {
		before[v.Name] = running.Trackers(v)
	}
	for v := range next.Config.OnePerGroup(next.Config.Blocks()) {
		if group := next.Config.GroupOf(v.Name); group != nil { // its first member may be new
			if name, found := slicesx.Find(group.Members, func(name string) bool { return serving[name] }); found {
				v, _ = slicesx.Find(next.Config.VRRP, func(v config.VRRP) bool { return v.Name == name })
			}
		}
		for _, t := range next.Config.Trackers(v) {
			same := func(old config.Tracker) bool { return old.Weight == t.Weight && old.ID() == t.ID() }
			if !slices.ContainsFunc(before[v.Name], same) {
				added = append(added, newTracker{Tracker: t, block: v, serving: serving[v.Name]})
			}
		}
	}
	return added
}
