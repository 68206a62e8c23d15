package partner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/internal/daemon/override"
	"github.com/haldir-lb/haldir/internal/daemon/pair"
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
		steps = append(steps, pairStep{api.NodeReload{Node: other.Node}, p.link.Client(other, by).Apply})
	}
	var absent []api.NodeReload
	result := api.ReloadResult{At: time.Now()}
	for _, o := range others {
		switch o.Problem {
		case "":
		case silent:
			absent = append(absent, api.NodeReload{Node: o.Node, Later: o.Problem})
			running := p.Reloader.State().Config
			replaced := p.configs.replacing(running.Digest())
			if running.Digest() == next.Config.Digest() { // nothing will be confirmed, so only the present offer counts
				replaced = replaced[:len(replaced)-1]
			}
			if why := whyNotFollowed(running, next.Config, p.configs.known.all()[o.Node].Digest, replaced); why != "" {
				result.Errors = append(result.Errors, o.Node+": "+why)
			}
		default:
			result.Errors = append(result.Errors, o.Node+": "+o.Problem)
		}
	}
	master := false
	err = p.node.Visit(ctx, func(v node.View, b *override.Book) error {
		master = slices.ContainsFunc(v.Routers, v.IsMaster)
		result.Errors = append(result.Errors, splits(v, b, next)...)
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
	if master { // apply the change on the backups first, because clients do not notice a failure there
		steps = append(steps[1:], steps[0])
	}
	slices.SortStableFunc(steps, func(a, b pairStep) int { return cmp.Compare(a.rank(), b.rank()) })
	if len(result.Errors) == 0 && !request.DryRun {
		request.Pair, request.Confirm, request.Change = false, cmp.Or(request.Confirm, api.Of(DefaultConfirm)), change
		until := time.Now().Add(request.Confirm.Duration()) // the other nodes answer with their own clocks
		result.Errors = applyAll(ctx, steps, request)
		result.Applied = len(result.Errors) == 0
		for _, s := range steps {
			if result.Applied && s.Until != nil {
				if result.Until = &until; s.Node != change.From {
					p.configs.known.setWaits(s.Node, true)
				}
			}
		}
		p.Wake()
	}
	for _, s := range steps {
		result.Nodes = append(result.Nodes, s.NodeReload)
	}
	result.Nodes = append(result.Nodes, absent...)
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

// splits returns an error for each [[vrrp]] block that would have two masters while only some nodes have a change.
func splits(v node.View, b *override.Book, next reload.Candidate) (wrong []string) {
	for _, deaf := range desired.Deaf(v.Config, next.Config) {
		elects := slices.ContainsFunc(v.ByBlock[deaf.Block], func(name string) bool { return v.Roles[name].State != vrrp.Init })
		able := slices.ContainsFunc(next.Others[deaf.Block].Behind, func(name string) bool { return !b.MaintenanceOf(name).Followed() })
		if elects && able {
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
	result, err := p.Reloader.Reconfigure(ctx, request, reload.AllNodes)
	if result.Applied && request.Change != nil && request.Change.From != p.name() {
		p.configs.known.setWaits(request.Change.From, true) // even if nothing has changed here
	}
	return result, err
}

// RollBack returns to the previous configuration. While a change of the pair waits to be confirmed, all nodes that it has changed roll
// back, and no others.
func (p *Pair) RollBack(ctx context.Context, request api.ReconfigureRequest) (api.ReloadResult, error) {
	undo := func(c api.Partner) error {
		_, err := c.Apply(ctx, api.ReconfigureRequest{Previous: true})
		return err
	}
	s := p.Reloader.State()
	if s.Until.IsZero() {
		if undone := p.endWaits(ctx, false, undo); len(undone) > 0 {
			return api.ReloadResult{At: time.Now(), Applied: true, Others: undone}, nil
		}
	}
	result, err := p.Reloader.Reconfigure(ctx, request, reload.ThisNode)
	if s.WaitsOnPair() {
		result.Others = p.endWaits(ctx, true, undo)
		result.Others = append(result.Others, p.awayAllTheTime(result.Others)...)
	}
	return result, err
}

// endWaits confirms or undoes a change of the pair on the partners on which it is known to wait. If all is set, it also asks those that
// answered last. It uses the addresses at which they last answered, because the change may keep the nodes from hearing each other. It
// returns the partners that had such a change, and those that did not answer.
func (p *Pair) endWaits(ctx context.Context, all bool, end func(api.Partner) error) (asked []api.Partnership) {
	known, reached := p.configs.known.all(), p.last.Load().reached
	for _, name := range slices.Sorted(maps.Keys(known)) {
		other := peer.Peer{Message: peer.Message{Node: name}, Interface: known[name].Interface, From: known[name].Address}
		if !known[name].Waits && (!all || !slices.ContainsFunc(reached, func(r peer.Peer) bool { return r.Node == name })) {
			continue
		}
		switch err := end(p.link.Client(other, p.signature(ctx))); {
		case errors.Is(err, api.ErrInvalid): // it has no such change
		case err != nil:
			p.env.Log.Warn("cannot reach the other node, on which a change may wait", "node", name, "error", err)
			asked = append(asked, api.Partnership{Node: name, Problem: reason(err)})
		default:
			asked = append(asked, api.Partnership{Node: name})
		}
		p.configs.known.setWaits(name, false) // a node that stays away must not block later rollbacks of this one
	}
	p.Wake()
	return asked
}

// awayAllTheTime returns the silent partners that endWaits has not asked.
func (p *Pair) awayAllTheTime(asked []api.Partnership) []api.Partnership {
	return slicesx.Filter(p.last.Load().results, func(o api.Partnership) bool {
		return o.Problem == silent && !slices.ContainsFunc(asked, func(a api.Partnership) bool { return a.Node == o.Node })
	})
}

// withdrawOffer ends the offer of the last confirmed change. It returns a warning for each absent partner that was said to follow it.
func (p *Pair) withdrawOffer() (warnings []string) {
	for _, o := range p.last.Load().results {
		if o.Problem != "" && p.configs.missedBy(o.Node) {
			warnings = append(warnings, o.Node+" will no longer follow the last confirmed change, and may take over with its old configuration "+
				"(remedy: copy the files there before haldir starts)")
		}
	}
	p.configs.withdraw()
	return warnings
}

// Keep implements api.Partner.
func (p *Pair) Keep(ctx context.Context) (api.ConfirmResult, error) {
	return p.Reloader.Confirm(ctx, reload.AllNodes, p.configs.installed)
}

// Confirm makes the last change permanent, also on the partners.
func (p *Pair) Confirm(ctx context.Context) (api.ConfirmResult, error) {
	p.configs.confirming.Add(1)
	defer p.Wake()
	defer p.configs.confirming.Add(-1)
	shared := p.Reloader.State().WaitsOnPair()
	result, err := p.Reloader.Confirm(ctx, reload.ThisNode, p.configs.installed)
	if err != nil && !errors.Is(err, api.ErrInvalid) {
		return result, err
	}
	different := p.configs.others()
	ctx, cancel := context.WithTimeout(ctx, keepTimeout)
	defer cancel()
	result.Others = p.endWaits(ctx, true, func(c api.Partner) error {
		kept, err := c.Keep(ctx)
		result.Until, result.Unstored = cmp.Or(result.Until, kept.Until), append(result.Unstored, kept.Unstored...)
		return err
	})
	p.markSilent(result.Others)
	for _, o := range p.awayAllTheTime(result.Others) {
		if err == nil && shared && p.configs.offersTo(o.Node) {
			result.Others = append(result.Others, o)
		}
	}
	if err == nil || len(result.Others) == 0 {
		return result, err
	}
	// Only other nodes had the change.
	kept, found := slicesx.Find(result.Others, func(o api.Partnership) bool { return o.Problem == "" })
	if !found {
		return result, api.Invalid("no change waits to be confirmed here, and %s cannot be asked: %s", result.Others[0].Node, result.Others[0].Problem)
	}
	if different[kept.Node].digest != "" {
		result.Follows = kept.Node
	}
	return result, nil
}

// markSilent gives the partners that were not reached the problem silent, if they are away.
func (p *Pair) markSilent(others []api.Partnership) {
	_ = p.node.Visit(p.env.Background, func(v node.View, _ *override.Book) error {
		for i, o := range others {
			if o.Problem != "" && !slices.ContainsFunc(v.Alive(), func(other peer.Peer) bool { return other.Node == o.Node && !pair.Stopped(other) }) {
				others[i].Problem = silent
			}
		}
		return nil
	})
}
