package reload

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// maxTried is the most checks in one trial. They run on top of the regular ones, and a mistake that affects more
	// checks than this will also show in the first ones.
	maxTried = 1000
	// maxFailures is the most failing real servers that a reload lists.
	maxFailures = 20
)

// tryChecks runs the new and changed health checks of the config next. It returns warnings about the real servers that
// fail them, and the names of the services that work now but would fall below their quorum. It leaves out those whose
// clients aren't being served anyway, because the reload may be the repair.
func (r *Reloader) tryChecks(ctx context.Context, next *config.Config) (warnings, belowQuorum []string, err error) {
	current, next := changedParts(r.State().Config, next)
	if len(next.Services) == 0 {
		return nil, nil, nil
	}
	running, err := r.node.Pools(ctx)
	if err != nil {
		return nil, nil, err
	}

	works := func(key ipvsctl.ServiceKey) bool { return running.Pools[key].Quorum == desired.QuorumMet }
	others := func(key ipvsctl.ServiceKey) bool { return !works(key) }
	trial := desired.NewTrial(running, next)
	checks := slices.Concat(trial.Checks(works), trial.Checks(others))
	trial.Record(r.try(ctx, slicesx.Filter(checks, trial.IsNew)))
	warnings = phrase.Abridge(trial.Failures(), maxFailures)
	if untried := trial.Untried(); untried > 0 {
		checks := phrase.Count(untried, "new or changed health check")
		warnings = append(warnings, checks+" could not be tried in advance")
	}

	below := trial.BelowQuorum(running)
	lost := func(key ipvsctl.ServiceKey) bool { return works(key) && below[key] }
	if len(servicesAt(next, lost)) == 0 {
		return warnings, nil, nil
	}
	outage, err := r.node.Outage(ctx)
	if err != nil {
		return warnings, nil, err
	}
	down := outage.Down(running.Config)
	services := listeners(current)
	needed := func(key ipvsctl.ServiceKey) bool {
		return lost(key) && services[key] != nil && !down.hasService(services[key].Name)
	}
	// The servers may have failed just now, in which case the running config would lose them too.
	control := r.tryAll(ctx, running, current, needed).Pools(running.Pools)
	lostByChange := func(key ipvsctl.ServiceKey) bool { return needed(key) && !control[key].Below() }
	return warnings, servicesAt(next, lostByChange), nil
}

// changedParts returns copies of two configs without the services that are the same in both, so that a small change to
// a large config is quick to try.
func changedParts(old, next *config.Config) (was, now *config.Config) {
	if !maps.Equal(old.Secrets, next.Secrets) { // any check may use them
		return old, next
	}
	was, now = new(*old), new(*next)
	was.Services, now.Services = config.Different(old, next)
	return was, now
}

// tryAll returns a trial of the config c in which all checks at the wanted listeners have just been run.
func (r *Reloader) tryAll(
	ctx context.Context, running desired.Inputs, c *config.Config, wanted func(ipvsctl.ServiceKey) bool,
) *desired.Trial {
	trial := desired.NewTrial(running, c)
	trial.Record(r.try(ctx, trial.Checks(wanted)))
	return trial
}

// try runs the first maxTried of the checks, and returns the verdicts of those that passed or failed.
func (r *Reloader) try(ctx context.Context, checks []healthcheck.Target) map[string]healthcheck.Verdict {
	if len(checks) == 0 {
		return nil
	}
	return r.node.TryChecks(ctx, checks[:min(len(checks), maxTried)])
}

// servicesAt returns the names of c's services that have a listener for which matches is true.
func servicesAt(c *config.Config, matches func(ipvsctl.ServiceKey) bool) (names []string) {
	for listen, s := range config.Listeners(c.Services) {
		if matches(desired.ServiceKey(*s, listen)) {
			names = append(names, s.Name)
		}
	}
	return slices.Compact(names)
}

// NeedsForce returns the reasons to refuse a change that has this preview unless it's forced, or nil if there are none.
func NeedsForce(preview api.ReloadResult) (reasons []string) {
	remedy := phrase.Remedy("correct the config, or reload with --force")
	if services := preview.BelowQuorum; len(services) > 0 {
		first := fmt.Sprintf("this change would leave %s with too few working real servers", phrase.Few(services))
		reasons = append([]string{first + remedy}, preview.Losses...)
	}
	if blocks := preview.FailingBlocks; len(blocks) > 0 {
		first := fmt.Sprintf("a new or changed tracker of %s fails on the node that holds the VIP", phrase.Few(blocks))
		reasons = slices.Concat(reasons, []string{first + remedy}, preview.Trackers)
	}
	return reasons
}
