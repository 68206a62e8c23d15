package pairsync

import (
	"context"
	"slices"
	"sync"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/override"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

// This file handles a node that was removed from the config while it was away. It can't run that config, so when it
// returns, it goes into maintenance mode instead, which keeps it out of the election across reboots. That only
// applies to the name that was removed, and only until the pair's config lists this node again.

// Retired is the reason for the maintenance of a node that the pair has removed from its config. It's what sets that
// maintenance apart from an operator's, and nodes have it on disk, so it can't change.
const Retired = "removed from the pair's config, so uninstall haldir or add the node back first"

// removes reports whether the config next drops the named node from the pair.
func removes(running, next *config.Config, name string) bool {
	return slices.Contains(running.Nodes(), name) && !slices.Contains(next.Nodes(), name)
}

// retire takes this node out of the election, unless it has done so already. It has to force that, because the nodes
// that would take over no longer count it as one of them.
func (p *Syncer) retire(ctx context.Context) error {
	retired := false
	err := p.node.Visit(ctx, func(v nodeview.View, _ *override.Store) error {
		retired = v.Maintenance != nil && v.Maintenance.Until.IsZero()
		return nil
	})
	if err != nil || retired {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, api.HandoverBound)
	defer cancel()
	_, err = p.Maintenance(ctx, api.MaintenanceRequest{On: true, Force: true, Reason: Retired})
	return err
}

func isRetired(v nodeview.View) bool { return v.Maintenance != nil && v.Maintenance.Reason == Retired }

// isRenamed reports whether this node has retired under another name, in which case its present name has no record of
// the maintenance.
func isRenamed(v nodeview.View, store *override.Store) bool {
	return isRetired(v) && !store.MaintenanceOf(v.Config.Node).Followed()
}

// reinstateRenamed ends a retirement under an earlier name. It needs no other node, because they may all be down.
func (p *Syncer) reinstateRenamed(ctx context.Context) {
	_ = p.node.Visit(ctx, func(v nodeview.View, store *override.Store) error {
		if isRenamed(v, store) {
			p.reinstate(v, "this node has a new name")
		}
		return nil
	})
}

// reinstate returns this node to the election in the background, if it's retired.
func (p *Syncer) reinstate(v nodeview.View, because string) {
	if !isRetired(v) {
		return
	}
	p.env.Go(func() {
		ctx, cancel := context.WithTimeout(p.env.As("haldir, because "+because), api.HandoverBound)
		defer cancel()
		if _, err := p.Maintenance(ctx, api.MaintenanceRequest{Force: true}); err != nil {
			p.env.Log.Error("cannot end the maintenance; retrying", "error", err)
		}
	})
}

// listsThisNode reports whether a response comes from a node whose config lists this one. The config doesn't count if
// it's unconfirmed, or if that node has missed a change itself, as another removed node has.
func (c *configs) listsThisNode(theirs api.Exchange) bool {
	for _, known := range c.state().partners {
		if known.Stamp > theirs.Confirmed.Stamp {
			return false
		}
	}
	other := c.others()[theirs.Node]
	isSame := theirs.Digest == c.reloader.State().Config.Digest()
	return !theirs.Waits && (isSame || (other.digest == theirs.Digest && other.listsUs))
}

// askUnheard syncs in the background with the nodes that are away, at the addresses where they last answered. It only
// does so if this node uses unicast and hears nobody, because that's also what it looks like once the others have
// removed it from their peers.
func (p *Syncer) askUnheard() {
	last := p.last.Load()
	usesUnicast := slices.ContainsFunc(p.Reloader.State().Config.VRRP, func(v config.VRRP) bool {
		return len(v.Peers) > 0
	})
	if !usesUnicast || len(last.reached) > 0 || !p.askingUnheard.CompareAndSwap(false, true) {
		return
	}
	p.env.Go(func() {
		defer p.askingUnheard.Store(false)
		ctx, cancel := context.WithTimeout(p.env.Background, exchangeTimeout)
		defer cancel()
		var exchanges sync.WaitGroup
		for _, away := range silentAmong(last.results) {
			if known := p.configs.state().partners[away.Node]; known.Address.IsValid() {
				exchanges.Go(func() { _ = p.exchangeWith(ctx, known.peer(away.Node)) }) // it usually is down
			}
		}
		exchanges.Wait()
	})
}

// peer returns the named partner at the address where it last answered.
func (known partnerInfo) peer(name string) peermsg.Peer {
	return peermsg.Peer{Message: peermsg.Message{Node: name}, Interface: known.Interface, From: known.Address}
}
