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
// returns, it goes into maintenance mode instead, which keeps it out of the election across reboots.

// Retired is the reason for the maintenance of a node that the pair has removed from its config.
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
