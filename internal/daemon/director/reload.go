package director

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/daemon/verdict"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// reloadBound is how long a client waits for the kernel after a reload.
const reloadBound = 20 * time.Second

// Reload implements api.Backend.
func (d *Director) Reload(ctx context.Context) (api.ReloadResult, error) {
	return d.Reconfigure(ctx, api.ReconfigureRequest{})
}

// reloadBySignal handles SIGHUP, which the supervisor passes on to the director.
func (d *Director) reloadBySignal(ctx context.Context) {
	go func() {
		bySignal := api.WithCaller(ctx, func() api.Caller { return api.Caller{User: "SIGHUP"} })
		if _, err := d.Reload(bySignal); err != nil {
			d.Log.Error("reload failed", "error", err)
		}
	}()
}

// Reconfigure implements api.Backend: a reload, a rollback, or a dry run of either. They run
// one after the other.
func (d *Director) Reconfigure(ctx context.Context, request api.ReconfigureRequest) (api.ReloadResult, error) {
	if wait := request.Confirm.Duration(); wait != 0 && (wait < api.MinConfirm || wait > api.MaxConfirm) {
		return api.ReloadResult{}, fmt.Errorf("%w: the time to confirm a change must be %v to %v, not %v", api.ErrInvalid, api.MinConfirm, api.MaxConfirm, wait)
	}
	if c := request.Change; c != nil && (!request.DryRun || request.Pair || request.Previous || len(c.Files) == 0) {
		return api.ReloadResult{}, api.Invalid("change: needs files, and dry_run without pair and previous")
	}
	if request.Pair {
		return d.reloadPair(ctx, request)
	}
	if request.Previous && !request.DryRun {
		return d.rollBack(ctx, request)
	}
	return d.reconfigureInTurn(ctx, request, true)
}

func (d *Director) reconfigureInTurn(ctx context.Context, request api.ReconfigureRequest, alone bool) (api.ReloadResult, error) {
	free, err := takeTurn(ctx, d.reloads, "reload")
	if err != nil {
		return api.ReloadResult{}, err
	}
	defer free()
	return d.reconfigure(ctx, request, alone)
}

// takeTurn waits until no other reload or operation runs. The caller calls the function done to let the next one start.
// The channel turn has a capacity of one, and is full while a reload or operation runs.
func takeTurn(ctx context.Context, turn chan struct{}, what string) (done func(), err error) {
	select {
	case turn <- struct{}{}:
		return func() { <-turn }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("waiting for another %s: %w", what, ctx.Err())
	}
}

// betweenReloads runs a function in the background, and delays the next reload until it has ended. During a reload it does
// nothing, so the caller has to try again.
func (d *Director) betweenReloads(f func()) {
	select {
	case d.reloads <- struct{}{}:
		d.parts.Go(func() {
			defer func() { <-d.reloads }()
			f()
		})
	default:
	}
}

// reconfigure replaces the running configuration in four steps: load the next one, activate it, save it for the director
// that follows a crash, and wait for the kernel. A dry run ends after the first step. Only the second step runs on the
// loop, because disks and the kernel may be slow. If alone is set, the other nodes do not get the same change, so a
// change that would create a second master is refused.
func (d *Director) reconfigure(ctx context.Context, request api.ReconfigureRequest, alone bool) (api.ReloadResult, error) {
	d.Reloading()
	defer d.Ready()
	next, err := d.load(ctx, request)
	if err == nil && len(next.splits) > 0 && alone {
		err = next.splits
	}
	if err != nil {
		return d.refuse(ctx, request, err)
	}
	if request.DryRun {
		return api.ReloadResult{At: time.Now(), Changes: next.changes, Losses: next.losses, First: next.first}, nil
	}
	result, generation, err := d.activate(ctx, request, next)
	if err != nil {
		return d.refuse(ctx, request, err)
	}
	if err := d.remember(); err != nil {
		result.Problem = err.Error()
	}
	outcome, err := d.awaitHost(ctx, generation, reloadBound)
	if err = errors.Join(err, outcome.Err()); err != nil {
		return result, fmt.Errorf("the new configuration is running, but the kernel has not followed: %w", err)
	}
	return result, nil
}

// candidate is a valid configuration that can replace the running one.
type candidate struct {
	config  *config.Config
	changes []string                  // compared with the running one
	before  *config.Config            // what a rollback returns to; nil if nothing has to be undone
	losses  []string                  // what clients lose by these changes
	keys    []vrrp.HMACKey            // for its adverts
	first   []string                  // directors that must apply these changes first
	splits  config.Diagnostics        // virtual routers with a second master while only this node has the changes
	others  map[string]desired.Others // see Director.others
	live    ipvsctl.LiveTable         // the changed services in the kernel, or nil if none has changed
	unfiled bool                      // after a rollback, the files have a different configuration
}

// load reads the configuration that a request asks for, and finds out what it would change.
func (d *Director) load(ctx context.Context, request api.ReconfigureRequest) (next candidate, err error) {
	var running *config.Config
	var back rollback
	if err := d.doUnlessStopping(ctx, func() error { running, back = d.config, d.rollback; return nil }); err != nil {
		return next, err
	}
	switch {
	case request.Previous && back.previous == nil:
		err = fmt.Errorf("%w: no previous configuration: none was replaced since haldir started, or the last change is already undone", api.ErrInvalid)
	case request.Previous:
		if next.config, err = d.LoadTexts(back.previous, config.HostValues{Node: running.Node, Secrets: back.secrets}); err == nil {
			files, wrong := statefile.Within(statefile.ReadBound, func() (*config.Config, error) { return d.Load(running, nil) })
			next.unfiled = wrong != nil || len(load.Changes(next.config, files)) > 0
		}
	case !back.Until.IsZero() && !request.DryRun:
		err = fmt.Errorf("%w: nothing was changed: the last change waits to be confirmed until %s (remedy: haldir confirm or haldir rollback)",
			api.ErrInvalid, back.Until.Format(time.TimeOnly))
	case request.Change != nil:
		next.config, err = d.loadChange(running, request.Change)
	default:
		next.config, err = d.Load(running, nil)
	}
	if err != nil {
		return next, err
	}
	if was, now := d.socketOf(running), d.socketOf(next.config); was != now {
		return next, fmt.Errorf("api.socket cannot change while running: restart haldir to move it from %s to %s", was, now)
	}
	if next.keys, err = d.readAdvertKeys(next.config); err != nil {
		return next, err
	}
	if next.live, err = d.readUnjudged(ctx, running, next.config); err != nil {
		return next, err
	}
	if next.changes = load.Changes(running, next.config); len(next.changes) > 0 {
		next.before = running
	} else if request.Change != nil {
		next.before = d.loadBefore(running, request.Change.Before)
	}
	digest := next.config.Digest() // too slow for the loop
	if digest == running.Digest() && len(desired.Deaf(running, next.config)) > 0 {
		digest = "" // a password has changed in its file, and no digest shows whether another node has the new one
	}
	var roles map[string]desired.Role
	err = d.doUnlessStopping(ctx, func() error { roles, next.others = maps.Clone(d.roles.of), d.others(digest); return nil })
	next.losses, next.first = desired.Losses(running, next.config, roles, next.others)
	if !request.Previous || back.Until.IsZero() { // nothing may prevent the end of an unconfirmed change
		next.splits = desired.Splits(running, next.config, next.others)
	}
	return next, err
}

// refuse reports why nothing was changed: as an error if the request is wrong, and in the result if the configuration is
// wrong.
func (d *Director) refuse(ctx context.Context, request api.ReconfigureRequest, cause error) (api.ReloadResult, error) {
	if errors.Is(cause, api.ErrInvalid) || ctx.Err() != nil {
		return api.ReloadResult{}, cause
	}
	result := api.ReloadResult{At: time.Now(), Errors: errorLines(cause)}
	if request.DryRun {
		return result, nil
	}
	d.Log.Error("configuration refused; nothing was changed", "errors", len(result.Errors), "first", result.Errors[0])
	d.reloadHappened(result, request, api.CallerOf(ctx).String())
	return result, d.do(ctx, func() { d.lastReload = &result })
}

// activate replaces the running configuration, and keeps the previous one for a rollback.
func (d *Director) activate(ctx context.Context, request api.ReconfigureRequest, next candidate) (result api.ReloadResult, generation uint64, err error) {
	err = d.doUnlessStopping(ctx, func() error {
		if err := d.changeSysctls(next.config); err != nil {
			return err
		}
		result = api.ReloadResult{At: time.Now(), Applied: true}
		d.rollback.changed(result.At, request, next.before)
		if next.unfiled {
			d.rollback.RolledBack = result.At
		}
		if d.rollback.From != "" && len(next.changes) == 0 {
			d.rollback.From = d.config.Node // nothing has to be installed
		}
		result.Changes, generation = d.replaceConfig(next, result.At)
		d.lastReload = new(result)
		result.Losses = next.losses
		result.Until, result.RolledBack = status.OptionalTime(d.rollback.Until), status.OptionalTime(d.rollback.RolledBack)
		return nil
	})
	if err == nil {
		d.reloadHappened(result, request, api.CallerOf(ctx).String())
	}
	return result, generation, err
}

// replaceConfig replaces the running configuration, and everything that depends on it. It runs on the loop. It returns
// all changes, including the overrides that were dropped.
func (d *Director) replaceConfig(next candidate, now time.Time) (changes []string, generation uint64) {
	before, old := d.config, d.roles.effective(d.config)
	d.roles.keepRemoved(before, next.config)
	d.config, d.loaded = next.config, now
	d.advertKeys.read(next.keys, now)
	renewed := d.renewAdvertKeys(now)
	if before.UsesHMAC() && !d.config.UsesHMAC() {
		d.saveSoon() // removes the saved keys
	}
	d.lacks.tryAgain(next.config)
	d.configureMovers(now)
	d.configureUnits()
	d.serveWeb(d.config.API.Listen)
	d.shareSocket(before.API.Group)
	d.setRemoved(append(d.drains.removed, desired.Removed(d.desired.Table, old, d.roles.effective(d.config), d.roles.of, now)...))
	changes = append(next.changes, d.dropOverrides()...)
	d.listenForClaims()
	if len(next.live) > 0 {
		_, changed := config.Different(before, d.config)
		desired.NewProbes(d.config).AdoptPool(changed, next.live, d.health.verdicts, now)
	}
	// The speaker gets a new configuration only if the speaker's part has changed. That configuration includes the
	// priorities, so update them first.
	if renewed || !desired.SameRouters(before, d.config) || len(d.roles.removed) > 0 {
		d.tracking.sent = nil
		d.updatePriorities(now)
		d.configureSpeaker(nil)
	}
	// The kernel comes first, then the checker and the hooks.
	d.updateProbes()
	generation = d.update()
	d.sendToPeers(now) // otherwise the peers' status would still show the old difference
	d.sendTargets()
	d.configureNotifier(old)
	d.Log.Info("configuration reloaded", "changes", summary(changes))
	return changes, generation
}

// changeSysctls sets the kernel parameters of the next configuration. No other change to the host can make a reload fail.
// If the kernel refuses a parameter, changeSysctls restores the previous parameters.
func (d *Director) changeSysctls(next *config.Config) error {
	before, now := d.index().sysctls, desired.Sysctls(next)
	if slices.Equal(before, now) {
		return nil
	}
	err := d.Host.SetSysctls(now)
	if err != nil {
		err = errors.Join(err, d.Host.SetSysctls(before))
	}
	return err
}

// readUnjudged reads the changed services from the kernel, because their real servers may have no verdict yet. On a
// kernel without ip_vs the read fails, so a reload that adds the first service is refused.
func (d *Director) readUnjudged(ctx context.Context, running, next *config.Config) (ipvsctl.LiveTable, error) {
	_, changed := config.Different(running, next)
	if len(changed) == 0 {
		return nil, nil
	}
	return d.readServices(ctx, slices.Concat(slicesx.Map(changed, desired.ServiceKeys)...))
}

// errorLines returns one line for each error of a configuration.
func errorLines(err error) []string {
	if diagnostics, ok := errors.AsType[config.Diagnostics](err); ok {
		return slicesx.Map(diagnostics, config.Diagnostic.Error)
	}
	return []string{err.Error()}
}

// others returns, by virtual router, the other directors that can be master (Able), and those of them that run a
// configuration with a different digest (Behind). A director that was never heard is in both lists, because it might be
// running. It is not listed in Rivals. The function runs on the loop.
func (d *Director) others(digest string) map[string]desired.Others {
	pair := d.pairNow(time.Now()).Believing()
	facts := pair.Facts()
	heard, follows := make(map[string]time.Time), make(map[string]bool)
	for _, n := range facts.Nodes {
		heard[n.Name] = n.Heard
	}
	for _, p := range pair.Peers {
		follows[p.Node] = p.Config == digest
	}
	all := make(map[string]desired.Others)
	for _, r := range facts.Routers {
		here, _ := slicesx.Find(r.On, func(on verdict.On) bool { return on.Node == d.config.Node })
		others := desired.Others{Master: here.Master}
		for _, on := range r.On {
			last := heard[on.Node]
			if on.Node == d.config.Node || !last.IsZero() && !on.Master && (facts.Now.Sub(last) > facts.Silence || !on.Can) {
				continue
			}
			others.Able = append(others.Able, on.Node)
			if follows[on.Node] {
				continue
			}
			others.Behind = append(others.Behind, on.Node)
			if here.Master && on.Can && !on.Master || !here.Master && here.Can && on.Master {
				others.Rivals = append(others.Rivals, on.Node)
			}
		}
		if r.Unnamed && len(r.On) < 2 {
			others.Able, others.Behind = []string{"any other director"}, []string{"any other director"}
		}
		all[r.Name] = others
	}
	return all
}
