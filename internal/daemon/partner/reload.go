package partner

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
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/internal/daemon/override"
	"github.com/haldir-lb/haldir/internal/daemon/reload"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// DefaultConfirm is how long a change of the pair waits to be confirmed if the operator does not choose a time.
	DefaultConfirm = 2 * time.Minute
	// undoTimeout is how long the nodes may take to return to the previous configuration after a failure.
	undoTimeout = 30 * time.Second
	// keepTimeout is how long the other nodes may take to confirm a change.
	keepTimeout = 10 * time.Second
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

// Reload applies the files of this node on all directors with the same key. First it checks the files everywhere,
// then it applies them on one node after the other. Each node returns to its previous configuration by itself unless an
// operator confirms the change, so the failure of one node cannot prevent the rollback on the other nodes.
func (p *Pair) Reload(ctx context.Context, request api.ReconfigureRequest) (api.ReloadResult, error) {
	others, by := p.ExchangeAll(ctx), p.signature(ctx)
	next, err := p.Reloader.Prepare(ctx, api.ReconfigureRequest{DryRun: true})
	if err != nil {
		return p.Reloader.Refuse(ctx, request, err)
	}
	if !p.Keyed() {
		return api.ReloadResult{}, api.Invalid("%s", p.whyNoKey("this node has no pair key (remedy: see haldir pair key --help)"))
	}
	steps := []pairStep{{api.NodeReload{Node: next.Config.Node}, p.Apply}}
	for _, other := range p.last.Load().reached {
		steps = append(steps, pairStep{api.NodeReload{Node: other.Node}, p.client(other, by).Apply})
	}
	var away []api.NodeReload
	result := api.ReloadResult{At: time.Now()}
	for _, o := range others {
		switch o.Problem {
		case "":
		case silent:
			away = append(away, api.NodeReload{Node: o.Node, Later: o.Problem})
		default:
			result.Errors = append(result.Errors, o.Node+": "+o.Problem)
		}
	}
	master := false
	err = p.node.Visit(ctx, func(v node.View, b *override.Book) error {
		master = slices.ContainsFunc(v.Routers, v.IsMaster)
		result.Errors = append(result.Errors, splits(v, b, next, len(away) > 0)...)
		return nil
	})
	if err != nil {
		return api.ReloadResult{}, err
	}
	change := &api.Change{From: next.Config.Node, Files: next.Config.Texts}
	if len(next.Config.Secrets) > 0 {
		change.Digest = next.Config.Digest()
	}
	for i := range steps {
		wrong, _ := steps[i].run(ctx, api.ReconfigureRequest{DryRun: true, Change: change})
		result.Errors = append(result.Errors, wrong...)
	}
	change.Before = p.replacedBy(steps)
	if master { // apply the change on the backups first, because clients do not notice a failure there
		steps = append(steps[1:], steps[0])
	}
	slices.SortStableFunc(steps, func(a, b pairStep) int { return cmp.Compare(a.rank(), b.rank()) })
	if len(result.Errors) == 0 && !request.DryRun {
		request.Pair, request.Confirm, request.Change = false, cmp.Or(request.Confirm, api.Of(DefaultConfirm)), change
		result.Errors = applyAll(ctx, steps, request)
		result.Applied = len(result.Errors) == 0
		p.Wake() // to learn that the other nodes wait for the confirmation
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
func (p *Pair) replacedBy(steps []pairStep) []config.Text {
	switch i := slices.IndexFunc(steps, func(s pairStep) bool { return len(s.Changes) > 0 }); {
	case i == 0:
		return p.Reloader.State().Config.Texts
	case i > 0:
		return p.configs.others()[steps[i].Node].files
	}
	return nil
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
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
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

// splits returns an error for each [[vrrp]] block that would have two masters while only some nodes have a change. The
// parameter absent is true if a node is away. That node would come back with the previous configuration.
func splits(v node.View, b *override.Book, next reload.Candidate, absent bool) (wrong []string) {
	for _, deaf := range desired.Deaf(v.Config, next.Config) {
		elects := slices.ContainsFunc(v.ByBlock[deaf.Block], func(name string) bool { return v.Roles[name].State != vrrp.Init })
		able := slices.ContainsFunc(next.Others[deaf.Block].Behind, func(name string) bool { return !b.MaintenanceOf(name).Followed() })
		if elects && (absent || able) {
			wrong = append(wrong, fmt.Sprintf("virtual router %q would have two masters until all nodes have this change (remedy: %s)",
				deaf.Block, cmp.Or(deaf.Steps, "haldir maintenance on for one node, until the change is confirmed")))
		}
	}
	return wrong
}

// Apply implements api.Partner.
func (p *Pair) Apply(ctx context.Context, request api.ReconfigureRequest) (api.ReloadResult, error) {
	switch {
	case !request.Previous && (request.Change == nil || len(request.Change.Files) == 0):
		return api.ReloadResult{}, api.Invalid("the request has no files")
	case request.Previous && !p.Reloader.State().WaitsOnPair():
		return api.ReloadResult{}, api.Invalid("no change of the pair waits to be confirmed")
	}
	return p.Reloader.Reconfigure(ctx, request, reload.AllNodes)
}

// RollBack returns to the previous configuration. While a change of the pair waits to be confirmed, all nodes roll back.
// If the change is unconfirmed only on other nodes, because this node was away or has restarted, only those nodes roll
// back.
func (p *Pair) RollBack(ctx context.Context, request api.ReconfigureRequest) (api.ReloadResult, error) {
	s, different := p.Reloader.State(), p.configs.others()
	waits := !s.Until.IsZero()
	others := slicesx.Filter(p.last.Load().reached, func(other peer.Peer) bool { return s.WaitsOnPair() || !waits && different[other.Node].waits })
	if !waits {
		if undone := p.undoOn(ctx, others); len(undone) > 0 {
			return api.ReloadResult{At: time.Now(), Applied: true, Others: undone}, nil
		}
		others = nil
	}
	result, err := p.Reloader.Reconfigure(ctx, request, reload.ThisNode)
	result.Others = p.undoOn(ctx, others)
	return result, err
}

// undoOn undoes a change of the pair on other directors. It returns the directors that had such a change, and the
// directors that did not answer.
func (p *Pair) undoOn(ctx context.Context, others []peer.Peer) (asked []api.Partnership) {
	for _, other := range others {
		_, err := p.client(other, p.signature(ctx)).Apply(ctx, api.ReconfigureRequest{Previous: true})
		switch {
		case errors.Is(err, api.ErrInvalid): // it has no such change
		case err != nil:
			p.env.Log.Warn("the other node returns to its previous configuration only when its time is over", "node", other.Node, "error", err)
			asked = append(asked, api.Partnership{Node: other.Node, Problem: reason(err)})
		default:
			asked = append(asked, api.Partnership{Node: other.Node})
		}
	}
	return asked
}

// Keep implements api.Partner.
func (p *Pair) Keep(ctx context.Context) (api.ConfirmResult, error) {
	return p.Reloader.Confirm(ctx, reload.AllNodes, p.configs.installed)
}

// Confirm makes the last change permanent, also on the partners.
func (p *Pair) Confirm(ctx context.Context) (api.ConfirmResult, error) {
	result, err := p.Reloader.Confirm(ctx, reload.ThisNode, p.configs.installed)
	if err != nil && !errors.Is(err, api.ErrInvalid) {
		return result, err
	}
	different, by := p.configs.others(), p.signature(ctx)
	ctx, cancel := context.WithTimeout(ctx, keepTimeout)
	defer cancel()
	for _, other := range p.last.Load().reached {
		kept, e := p.client(other, by).Keep(ctx)
		switch {
		case errors.Is(e, api.ErrInvalid): // it has no such change
		case e != nil:
			result.Others = append(result.Others, api.Partnership{Node: other.Node, Problem: reason(e)})
		default:
			result.Others = append(result.Others, api.Partnership{Node: other.Node})
			result.Unstored = append(result.Unstored, kept.Unstored...)
			if err != nil { // only the other node had the change
				result.Until, err = kept.Until, nil
				if different[other.Node].digest != "" {
					result.Follows = other.Node
				}
			}
		}
	}
	return result, err
}
