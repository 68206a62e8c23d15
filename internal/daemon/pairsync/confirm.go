package pairsync

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/override"
	"github.com/haldir-lb/haldir/internal/daemon/reload"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// keepTimeout is how long the other nodes have to respond when Confirm asks them to keep a config change.
const keepTimeout = 10 * time.Second

// Values for the includeReached argument of endWaits.
const (
	knownToWait = false
	alsoReached = true
)

// RollBack implements haldir rollback, which restores the previous config. While a haldir reload --pair is waiting to
// be confirmed, it rolls back exactly the nodes that the reload changed. Otherwise it only affects this node.
func (p *Syncer) RollBack(ctx context.Context, request api.ReconfigureRequest) (api.ReloadResult, error) {
	s := p.Reloader.State()
	if s.Until.IsZero() { // nothing is unconfirmed here, but another node may have an unconfirmed change
		undone := p.undoOnPartners(ctx, knownToWait)
		if len(undone) > 0 {
			return api.ReloadResult{At: time.Now(), Applied: true, Others: undone}, nil
		}
	}
	result, err := p.Reloader.Reconfigure(ctx, request, reload.ThisNode)
	if s.WaitsOnPair() {
		result.Others = p.undoOnPartners(ctx, alsoReached)
		result.Others = append(result.Others, p.silentAndUnasked(result.Others)...)
	}
	return result, err
}

// undoOnPartners rolls back an unconfirmed haldir reload --pair on the other nodes; see endWaits.
func (p *Syncer) undoOnPartners(ctx context.Context, includeReached bool) []api.Partnership {
	return p.endWaits(ctx, includeReached, func(c api.Partner) error {
		_, err := c.Apply(ctx, api.ReconfigureRequest{Previous: true})
		return err
	})
}

// endWaits confirms or rolls back a haldir reload --pair on the other nodes, by calling end with a client for each node
// that's known to be waiting for a confirmation. If includeReached is set, it also tries every node that answered the
// last sync. It connects to the addresses at which they last answered, because the new config may keep the nodes from
// hearing each other.
//
// It returns a result for each node that had such a change or couldn't be reached.
func (p *Syncer) endWaits(
	ctx context.Context, includeReached bool, end func(api.Partner) error,
) (asked []api.Partnership) {
	known := p.configs.state().partners
	reached := p.last.Load().reached
	for _, name := range slices.Sorted(maps.Keys(known)) {
		last := known[name]
		answered := hasPeer(reached, name)
		mayWait := last.Waits || (includeReached && answered)
		if !mayWait {
			continue
		}
		client := p.link.Client(last.peer(name), p.operatorName(ctx))
		err := end(client)
		switch {
		case errors.Is(err, api.ErrInvalid): // it has no such change
		case err != nil:
			p.env.Log.Warn("cannot reach the other node, on which a change may wait", "node", name, "error", err)
			asked = append(asked, api.Partnership{Node: name, Problem: reason(err)})
		default:
			asked = append(asked, api.Partnership{Node: name})
		}
		// Clear the flag even after an error, so that a node that stays away doesn't block later rollbacks here.
		p.configs.handle(waitsOn{node: name, waits: false})
	}
	p.Wake()
	return asked
}

// silentAndUnasked returns the nodes that were away at the last sync and aren't listed in asked.
func (p *Syncer) silentAndUnasked(asked []api.Partnership) []api.Partnership {
	away := silentAmong(p.last.Load().results)
	return slicesx.Filter(away, func(o api.Partnership) bool {
		_, wasAsked := findPartner(asked, o.Node)
		return !wasAsked
	})
}

// withdrawOffer is called when an operator changes the config on this node only. It stops other nodes from catching up
// with the last config that was confirmed for the pair, and returns a warning for each absent node that was expected
// to.
func (p *Syncer) withdrawOffer() (warnings []string) {
	for _, o := range p.last.Load().results {
		if o.Problem != "" && p.configs.state().missedBy(o.Node) {
			warnings = append(warnings, o.Node+" will no longer follow the last confirmed change, "+
				"and may take over with its old configuration"+phrase.Remedy("copy the files there before haldir starts"))
		}
	}
	p.configs.handle(changedAlone{})
	return warnings
}

// Keep implements api.Partner. It confirms a haldir reload --pair on this node at another node's request.
func (p *Syncer) Keep(ctx context.Context) (api.ConfirmResult, error) {
	return p.Reloader.Confirm(ctx, reload.AllNodes, p.configs.installed)
}

// Confirm implements haldir confirm. It makes the last config change permanent on this node, and on the other nodes
// that are waiting for a haldir reload --pair to be confirmed. It also works if only the other nodes have a change to
// confirm.
func (p *Syncer) Confirm(ctx context.Context) (api.ConfirmResult, error) {
	p.configs.confirming.Add(1)
	defer p.Wake()
	defer p.configs.confirming.Add(-1)
	shared := p.Reloader.State().WaitsOnPair()
	result, err := p.Reloader.Confirm(ctx, reload.ThisNode, p.configs.installed)
	if err != nil && !errors.Is(err, api.ErrInvalid) {
		return result, err
	}

	confirmedHere := err == nil // otherwise only partners can have a change to confirm

	different := p.configs.others()
	ctx, cancel := context.WithTimeout(ctx, keepTimeout)
	defer cancel()
	result.Others = p.endWaits(ctx, alsoReached, func(c api.Partner) error {
		kept, err := c.Keep(ctx)
		result.Until = cmp.Or(result.Until, kept.Until)
		result.Unstored = append(result.Unstored, kept.Unstored...)
		return err
	})
	p.markSilent(result.Others)
	confirmedForPair := confirmedHere && shared
	for _, o := range p.silentAndUnasked(result.Others) {
		if confirmedForPair && p.configs.state().offersTo(o.Node) {
			result.Others = append(result.Others, o)
		}
	}
	if confirmedHere {
		return result, nil
	}
	if len(result.Others) == 0 {
		return result, err
	}

	// Only other nodes had the change.
	kept, found := slicesx.Find(result.Others, func(o api.Partnership) bool { return o.Problem == "" })
	if !found {
		first := result.Others[0]
		return result, api.Invalid("no change waits to be confirmed here, and %s cannot be asked: %s",
			first.Node, first.Problem)
	}
	runsOtherConfig := different[kept.Node].digest != ""
	if runsOtherConfig {
		result.Follows = kept.Node
	}
	return result, nil
}

// markSilent replaces the error in each failed result with api.PartnerSilent if that node has stopped or isn't sending
// status messages, since that's the real cause.
func (p *Syncer) markSilent(others []api.Partnership) {
	_ = p.node.Visit(p.env.Background, func(v nodeview.View, _ *override.Store) error {
		running := slicesx.Filter(v.Alive(), func(other peermsg.Peer) bool { return !eligibility.Stopped(other) })
		for i, o := range others {
			if o.Problem != "" && !hasPeer(running, o.Node) {
				others[i].Problem = silent
			}
		}
		return nil
	})
}
