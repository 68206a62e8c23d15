package pairsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/override"
	"github.com/haldir-lb/haldir/internal/daemon/reload"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// DefaultConfirm is how long the operator has to confirm a haldir reload --pair if the command doesn't give a time.
	DefaultConfirm = 2 * time.Minute
	// undoTimeout is how long the nodes have to roll back after a haldir reload --pair fails on one of them.
	undoTimeout = 30 * time.Second
)

// pairStep is one node's part in a haldir reload --pair: its latest result, and the function that sends it a reload
// request.
type pairStep struct {
	api.NodeReload
	apply func(context.Context, api.ReconfigureRequest) (api.ReloadResult, error)
}

// run sends a reload request to the step's node and stores the result in s. errorLines lists all errors, each prefixed
// with the node's name. err is only set if the request itself failed, as opposed to the config being refused.
func (s *pairStep) run(ctx context.Context, request api.ReconfigureRequest) (errorLines []string, err error) {
	s.ReloadResult, err = s.apply(ctx, request)
	if err != nil {
		s.Errors = []string{err.Error()}
	}
	return s.named(s.Errors), err
}

// named prefixes each line with the name of the step's node.
func (s *pairStep) named(lines []string) []string {
	return slicesx.Map(lines, func(line string) string { return s.Node + ": " + line })
}

// Reload implements haldir reload --pair: it applies this node's config files on every node with the same pair key. It
// validates them on all nodes first, and then applies them on one node after another. Each node rolls back on its own
// timer unless an operator confirms the change, so one node's failure can't prevent the others from rolling back.
func (p *Syncer) Reload(ctx context.Context, request api.ReconfigureRequest) (api.ReloadResult, error) {
	others := p.ExchangeAll(ctx)
	next, err := p.Reloader.Prepare(ctx, api.ReconfigureRequest{DryRun: true})
	if err != nil {
		return p.Reloader.Refuse(ctx, request, err)
	}
	others = slicesx.Filter(others, func(o api.Partnership) bool { // an absent node needn't follow its own removal
		return o.Problem != silent || !removes(p.Reloader.State().Config, next.Config, o.Node)
	})
	if !p.Keyed() {
		why := p.whyNoKey("this node has no pair key" + phrase.Remedy("see haldir pair key --help"))
		return api.ReloadResult{}, api.Invalid("%s", why)
	}
	steps := []pairStep{{Node: next.Config.Node, apply: p.Apply}}
	for _, other := range p.last.Load().reached {
		client := p.link.Client(other, p.operatorName(ctx))
		steps = append(steps, pairStep{Node: other.Node, apply: client.Apply})
	}

	result := api.ReloadResult{At: time.Now(), Errors: p.partnersLeftBehind(others, next.Config)}
	master := false
	err = p.node.Visit(ctx, func(v nodeview.View, store *override.Store) error {
		master = slices.ContainsFunc(v.Routers, v.IsMaster)
		result.Errors = append(result.Errors, splitBrainErrors(v, store, next)...)
		return nil
	})
	if err != nil {
		return api.ReloadResult{}, err
	}
	change := &api.Change{From: next.Config.Node, Files: next.Config.Texts}
	// Secrets aren't copied, so send the digest to let each node verify that it has the same ones.
	if len(next.Config.Secrets) > 0 {
		change.Digest = next.Config.Digest()
	}
	for i := range steps {
		errorLines, _ := steps[i].run(ctx, api.ReconfigureRequest{DryRun: true, Change: change})
		result.Errors = append(result.Errors, errorLines...)
		result.Trackers = append(result.Trackers, steps[i].named(steps[i].Trackers)...)
		if !request.Force {
			result.Errors = append(result.Errors, steps[i].named(reload.NeedsForce(steps[i].ReloadResult))...)
		}
	}

	if master { // change the backups first, because clients don't notice a failure there
		local := steps[0]
		remote := steps[1:]
		steps = append(remote, local)
	}
	slices.SortStableFunc(steps, func(a, b pairStep) int {
		return cmp.Compare(a.rank(), b.rank())
	})
	if len(result.Errors) == 0 && !request.DryRun {
		request.Pair = false
		request.Confirm = cmp.Or(request.Confirm, api.MillisecondsOf(DefaultConfirm))
		request.Change = change
		p.applyChange(ctx, steps, request, &result)
	}
	if len(result.Errors) > 0 && !request.DryRun && next.Differs() {
		p.Reloader.RecordRefusal(ctx, request, result)
	}

	for _, s := range steps {
		result.Nodes = append(result.Nodes, s.NodeReload)
	}
	for _, o := range silentAmong(others) {
		result.Nodes = append(result.Nodes, api.NodeReload{Node: o.Node, Later: o.Problem})
	}
	return result, nil
}

// partnersLeftBehind returns an error line for each node in others that wouldn't get the config next, either now or
// when it returns from being away.
func (p *Syncer) partnersLeftBehind(others []api.Partnership, next *config.Config) (errorLines []string) {
	running := p.Reloader.State().Config
	sync := p.configs.state()
	replaced := sync.replacing(running.Digest())
	if running.Digest() == next.Digest() { // nothing will be confirmed, so only the last confirmed config counts
		replaced = replaced[:len(replaced)-1] // drop the running config's digest
	}
	for _, o := range others {
		why := o.Problem
		if why == silent {
			why = whyNotFollowed(running, next, sync.partners[o.Node].Digest, replaced)
		}
		if why != "" {
			errorLines = append(errorLines, o.Node+": "+why)
		}
	}
	return errorLines
}

// silentAmong returns the results for the nodes that are away.
func silentAmong(partners []api.Partnership) []api.Partnership {
	return slicesx.Filter(partners, func(o api.Partnership) bool { return o.Problem == silent })
}

// applyChange applies a config that all nodes have validated, stores the outcome in result, and remembers which other
// nodes are waiting for a confirmation.
func (p *Syncer) applyChange(
	ctx context.Context, steps []pairStep, r api.ReconfigureRequest, result *api.ReloadResult,
) {
	defer p.Wake()
	until := time.Now().Add(r.Confirm.Duration()) // use our clock, since the other nodes' deadlines are by theirs
	result.Errors = applyAll(ctx, steps, r)
	result.Applied = len(result.Errors) == 0
	if !result.Applied {
		return
	}
	for _, s := range steps {
		if s.Until == nil {
			continue
		}
		result.Until = &until
		if s.Node != r.Change.From {
			p.configs.handle(waitsOn{node: s.Node, waits: true})
		}
	}
}

// The values of pairStep.rank, in the order in which nodes apply a config change.
const (
	rankNormal      = iota
	rankAfterOthers // other nodes must have the change first
	rankUnchanged   // the node already has the change
)

// rank returns the node's place in the order of applying a config change, lowest first. A node that already has the new
// config comes last, because nothing may change there if another node fails.
func (s pairStep) rank() int {
	switch {
	case len(s.Changes) == 0:
		return rankUnchanged
	case len(s.First) > 0:
		return rankAfterOthers
	}
	return rankNormal
}

// applyAll applies a config change on one node after another. If a node fails, it stops, rolls back the nodes that have
// changed, and returns the errors. It returns nil on success.
func applyAll(ctx context.Context, steps []pairStep, request api.ReconfigureRequest) []string {
	for i := range steps {
		s := &steps[i]
		losses := s.Losses
		errorLines, err := s.run(ctx, request)
		s.Losses = losses // keep the warnings from the dry run, before any node had the change
		if len(errorLines) == 0 {
			continue
		}

		changed := steps[:i]
		if err != nil && !errors.Is(err, api.ErrInvalid) {
			changed = steps[:i+1] // the failed node might have applied the change
		}
		undoErrors := undoAll(ctx, changed, request.Confirm.Duration())
		return append(errorLines, undoErrors...)
	}
	return nil
}

// undoAll rolls the given nodes back to their previous config, even if ctx is already done. It returns an error line
// for each node where that fails. Such a node will roll back on its own after confirmTimeout.
func undoAll(ctx context.Context, changed []pairStep, confirmTimeout time.Duration) (errorLines []string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	for _, s := range changed {
		_, err := s.apply(ctx, api.ReconfigureRequest{Previous: true})
		if err != nil && !errors.Is(err, api.ErrInvalid) {
			line := fmt.Sprintf("%s returns to its previous configuration within %v: %v", s.Node, confirmTimeout, err)
			errorLines = append(errorLines, line)
		}
	}
	return errorLines
}

// splitBrainErrors returns an error line for each [[vrrp]] block that would have two masters while only some of the
// nodes run the config next, because they would ignore each other's adverts. That can't happen if one side is out of
// the election, as in maintenance mode.
func splitBrainErrors(v nodeview.View, store *override.Store, next reload.Candidate) (errorLines []string) {
	routerElects := func(router string) bool { return v.Roles[router].State != vrrp.Init }
	nodeElects := func(name string) bool { return !store.MaintenanceOf(name).Followed() }
	for _, mismatch := range desired.AdvertMismatches(v.Config, next.Config) {
		electsHere := slices.ContainsFunc(v.ByBlock[mismatch.Block], routerElects)
		electsThere := slices.ContainsFunc(next.Others[mismatch.Block].Behind, nodeElects)
		if electsHere && electsThere {
			const format = "virtual router %q would have two masters until all nodes have this change"
			remedy := cmp.Or(mismatch.Steps, "haldir maintenance on for one node, until the change is confirmed")
			errorLines = append(errorLines, fmt.Sprintf(format, mismatch.Block)+phrase.Remedy(remedy))
		}
	}
	return errorLines
}

// Apply implements api.Partner. It performs this node's part of a haldir reload --pair: it validates or applies the
// config files in the request, or rolls back such a change that's still unconfirmed.
func (p *Syncer) Apply(ctx context.Context, request api.ReconfigureRequest) (api.ReloadResult, error) {
	hasFiles := request.Change != nil && len(request.Change.Files) > 0
	switch {
	case !request.Previous && !hasFiles:
		return api.ReloadResult{}, api.Invalid("the request has no files")
	case request.Previous && !p.Reloader.State().WaitsOnPair():
		return api.ReloadResult{}, api.Invalid("no change of the pair waits to be confirmed")
	}
	result, err := p.Reloader.Reconfigure(ctx, request, reload.AllNodes)
	appliedChange := result.Applied && request.Change != nil
	if appliedChange && request.Change.From != p.name() {
		p.configs.handle(waitsOn{node: request.Change.From, waits: true}) // even if nothing has changed here
	}
	return result, err
}
