package director

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// pairConfirm is how long a change of the pair waits to be confirmed if the operator does not choose a time.
	pairConfirm = 2 * time.Minute
	// undoBound is how long the nodes may take to return to the previous configuration after a failure.
	undoBound = 30 * time.Second
	// keepBound is how long the other nodes may take to confirm a change.
	keepBound = 10 * time.Second
)

// pairStep is the part of one node in a reload of the pair.
type pairStep struct {
	api.NodeReload
	apply func(context.Context, api.ReconfigureRequest) (api.ReloadResult, error)
}

// run performs the step. The result wrong lists all errors, each prefixed with the node name. The result err is set if
// the node has not answered.
func (s *pairStep) run(ctx context.Context, request api.ReconfigureRequest) (wrong []string, err error) {
	if s.ReloadResult, err = s.apply(ctx, request); err != nil {
		s.Errors = []string{err.Error()}
	}
	return slicesx.Map(s.Errors, func(line string) string { return s.Node + ": " + line }), err
}

// reloadPair applies the files of this node on all directors with the same key. First it checks the files everywhere,
// then it applies them on one node after the other. Each node returns to its previous configuration by itself unless an
// operator confirms the change, so the failure of one node cannot prevent the rollback on the other nodes.
func (d *Director) reloadPair(ctx context.Context, request api.ReconfigureRequest) (api.ReloadResult, error) {
	others, by := d.exchangeAll(ctx), d.signature(ctx)
	next, err := d.load(ctx, api.ReconfigureRequest{DryRun: true})
	if err != nil {
		return d.refuse(ctx, request, err)
	}
	steps := []pairStep{{api.NodeReload{Node: next.config.Node}, d.Apply}}
	var away []api.NodeReload
	result := api.ReloadResult{At: time.Now()}
	master := false
	err = d.doUnlessStopping(ctx, func() error {
		if !d.sharing.keyed() {
			return api.Invalid("%s", cmp.Or(d.sharing.problem.Text(), "this node has no pair key (remedy: see haldir pair key --help)"))
		}
		for _, p := range d.sharing.reached {
			steps = append(steps, pairStep{api.NodeReload{Node: p.Node}, d.partner(p, by).Apply})
		}
		for _, o := range others {
			switch o.Problem {
			case "":
			case silent:
				away = append(away, api.NodeReload{Node: o.Node, Later: o.Problem})
			default:
				result.Errors = append(result.Errors, o.Node+": "+o.Problem)
			}
		}
		master = slices.ContainsFunc(d.index().routers, d.isMaster)
		result.Errors = append(result.Errors, d.splits(next, len(away) > 0)...)
		return nil
	})
	if err != nil {
		return api.ReloadResult{}, err
	}
	change := &api.Change{From: next.config.Node, Files: next.config.Texts}
	if len(next.config.Secrets) > 0 {
		change.Digest = next.config.Digest()
	}
	for i := range steps {
		wrong, _ := steps[i].run(ctx, api.ReconfigureRequest{DryRun: true, Change: change})
		result.Errors = append(result.Errors, wrong...)
	}
	change.Before = d.replacedBy(ctx, steps)
	if master { // apply the change on the backups first, because clients do not notice a failure there
		steps = append(steps[1:], steps[0])
	}
	slices.SortStableFunc(steps, func(a, b pairStep) int { return cmp.Compare(a.rank(), b.rank()) })
	if len(result.Errors) == 0 && !request.DryRun {
		request.Pair, request.Confirm, request.Change = false, cmp.Or(request.Confirm, api.Of(pairConfirm)), change
		result.Errors = applyAll(ctx, steps, request)
		result.Applied = len(result.Errors) == 0
		syncx.Wake(d.sharing.wake) // to learn that the other nodes wait for the confirmation
	}
	for _, s := range steps {
		result.Nodes = append(result.Nodes, s.NodeReload)
		result.Until = cmp.Or(result.Until, s.Until)
	}
	result.Nodes = append(result.Nodes, away...)
	return result, nil
}

// rank returns when a node applies a change: nodes with a low rank come first. A node that already has the change comes
// last, because nothing may change there if another node fails.
func (s pairStep) rank() int {
	if len(s.Changes) == 0 {
		return 2
	}
	return min(len(s.First), 1)
}

// replacedBy returns the files that a change replaces. Normally these are the files of this node, which is steps[0]. If
// this node already has the change, they are the files of a node that lacks it. If all nodes have the change, replacedBy
// returns nil.
func (d *Director) replacedBy(ctx context.Context, steps []pairStep) (before []config.Text) {
	i := slices.IndexFunc(steps, func(s pairStep) bool { return len(s.Changes) > 0 })
	if i < 0 {
		return nil
	}
	_ = d.do(ctx, func() {
		if before = d.config.Texts; i > 0 {
			before = d.sharing.different[steps[i].Node].files
		}
	})
	return before
}

// applyAll applies a change on one node after the other. If one node fails, all nodes return to their previous
// configuration, and applyAll returns the reasons.
func applyAll(ctx context.Context, steps []pairStep, request api.ReconfigureRequest) []string {
	for i := range steps {
		s := &steps[i]
		losses := s.Losses
		wrong, err := s.run(ctx, request)
		s.Losses = losses // from the first check, before any node had the change
		if len(wrong) == 0 {
			continue
		}
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoBound)
		defer cancel()
		if err != nil && !errors.Is(err, api.ErrInvalid) {
			i++ // the failed node might have applied the change
		}
		for _, s := range steps[:i] {
			if _, err := s.apply(undo, api.ReconfigureRequest{Previous: true}); err != nil && !errors.Is(err, api.ErrInvalid) {
				wrong = append(wrong, fmt.Sprintf("%s returns to its previous configuration within %v: %v", s.Node, request.Confirm.Duration(), err))
			}
		}
		return wrong
	}
	return nil
}

// Apply implements api.Partner.
func (d *Director) Apply(ctx context.Context, request api.ReconfigureRequest) (api.ReloadResult, error) {
	if !request.Previous && (request.Change == nil || len(request.Change.Files) == 0) {
		return api.ReloadResult{}, api.Invalid("the request has no files")
	}
	if request.Previous {
		if waits, err := fetch(ctx, d, d.rollback.waitsOnPair); err != nil || !waits {
			return api.ReloadResult{}, errors.Join(err, api.Invalid("no change of the pair waits to be confirmed"))
		}
	}
	return d.reconfigureInTurn(ctx, request, false)
}

// rollBack returns to the previous configuration. While a change of the pair waits to be confirmed, all nodes roll back.
// If the change is unconfirmed only on other nodes, because this node was away or has restarted, only those nodes roll
// back.
func (d *Director) rollBack(ctx context.Context, request api.ReconfigureRequest) (api.ReloadResult, error) {
	var others []peer.Peer
	waits := false
	err := d.do(ctx, func() {
		waits = !d.rollback.Until.IsZero()
		others = slicesx.Filter(d.sharing.reached, func(p peer.Peer) bool {
			return d.rollback.waitsOnPair() || !waits && d.sharing.different[p.Node].waits
		})
	})
	if err != nil {
		return api.ReloadResult{}, err
	}
	if !waits {
		if undone := d.undoOn(ctx, others); len(undone) > 0 {
			return api.ReloadResult{At: time.Now(), Applied: true, Others: undone}, nil
		}
		others = nil
	}
	result, err := d.reconfigureInTurn(ctx, request, true)
	result.Others = d.undoOn(ctx, others)
	return result, err
}

// undoOn undoes a change of the pair on other directors. It returns the directors that had such a change, and the
// directors that did not answer.
func (d *Director) undoOn(ctx context.Context, others []peer.Peer) (asked []api.Partnership) {
	for _, p := range others {
		_, err := d.partner(p, d.signature(ctx)).Apply(ctx, api.ReconfigureRequest{Previous: true})
		switch {
		case errors.Is(err, api.ErrInvalid): // it has no such change
		case err != nil:
			d.Log.Warn("the other node returns to its previous configuration only when its time is over", "node", p.Node, "error", err)
			asked = append(asked, api.Partnership{Node: p.Node, Problem: reason(err)})
		default:
			asked = append(asked, api.Partnership{Node: p.Node})
		}
	}
	return asked
}

// Keep implements api.Partner.
func (d *Director) Keep(ctx context.Context) (api.ConfirmResult, error) {
	return d.confirm(ctx, true)
}

// Confirm implements api.Backend.
func (d *Director) Confirm(ctx context.Context) (api.ConfirmResult, error) {
	result, err := d.confirm(ctx, false)
	if err != nil && !errors.Is(err, api.ErrInvalid) {
		return result, err
	}
	var others []peer.Peer
	var different map[string]otherConfig
	if e := d.do(ctx, func() { others, different = d.sharing.reached, maps.Clone(d.sharing.different) }); e != nil {
		return result, errors.Join(err, e)
	}
	by := d.signature(ctx)
	bounded, cancel := context.WithTimeout(ctx, keepBound)
	defer cancel()
	for _, p := range others {
		kept, e := d.partner(p, by).Keep(bounded)
		switch {
		case errors.Is(e, api.ErrInvalid): // it has no such change
		case e != nil:
			result.Others = append(result.Others, api.Partnership{Node: p.Node, Problem: reason(e)})
		default:
			result.Others = append(result.Others, api.Partnership{Node: p.Node})
			result.Unstored = append(result.Unstored, kept.Unstored...)
			if err != nil { // only the other node had the change
				result.Until, err = kept.Until, nil
				if different[p.Node].digest != "" {
					result.Follows = p.Node
				}
			}
		}
	}
	return result, err
}

// signature returns the text that tells the other directors which operator made a request, and on which node.
func (d *Director) signature(ctx context.Context) string {
	return api.CallerOf(ctx).String() + " on " + d.ownName(ctx)
}

// splits returns an error for each [[vrrp]] block that would have two masters while only some nodes have a change. The
// parameter absent is true if a node is away. That node would come back with the previous configuration.
func (d *Director) splits(next candidate, absent bool) (wrong []string) {
	for _, deaf := range desired.Deaf(d.config, next.config) {
		elects := slices.ContainsFunc(d.index().byBlock[deaf.Block], func(name string) bool { return d.roles.of[name].State != vrrp.Init })
		able := slices.ContainsFunc(next.others[deaf.Block].Behind, func(node string) bool { return !d.orders.maintenanceOf(node).Followed() })
		if elects && (absent || able) {
			wrong = append(wrong, fmt.Sprintf("virtual router %q would have two masters until all nodes have this change (remedy: %s)",
				deaf.Block, cmp.Or(deaf.Steps, "haldir maintenance on for one node, until the change is confirmed")))
		}
	}
	return wrong
}
