package pairsync

import (
	"context"
	"errors"
	"fmt"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/override"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Failover implements api.Partner. It hands over at another node's request, and never passes the request on.
func (p *Syncer) Failover(ctx context.Context, request api.FailoverRequest) (api.FailoverResult, error) {
	if request.Shutdown {
		return api.FailoverResult{}, api.Invalid("only a host itself can announce its shutdown")
	}
	return p.HandOver(ctx, request)
}

// RequestFailover asks the node called master to hand over, and returns its result. Unlike a request for maintenance,
// this one isn't kept for later if that node can't be reached.
func (p *Syncer) RequestFailover(
	ctx context.Context, master string, request api.FailoverRequest,
) (api.FailoverResult, error) {
	refuse := func(why string) (api.FailoverResult, error) {
		why = fmt.Sprintf("%s is master, but %s%s", master, why, phrase.Remedyf("run haldir failover on %s", master))
		return api.FailoverResult{By: api.CallerOf(ctx), Handovers: []api.Handover{}, Refused: why}, nil
	}
	var other peermsg.Peer
	var heard bool
	err := p.node.Visit(ctx, func(v nodeview.View, _ *override.Store) error {
		other, heard = slicesx.Find(peersToAsk(v), func(other peermsg.Peer) bool { return other.Node == master })
		return nil
	})
	if err != nil {
		return api.FailoverResult{}, err
	}
	if !heard {
		return refuse("its status messages don't arrive")
	}

	result, err := p.link.Client(other, p.operatorName(ctx)).Failover(ctx, request)
	switch {
	case errors.Is(err, api.ErrTooOld):
		return refuse("runs haldir " + other.Release + ", which doesn't take this request from another node")
	case errors.Is(err, api.ErrInvalid):
		return result, err
	case err != nil:
		return result, fmt.Errorf("asking the master, %s, to hand over: %s", master, reason(err))
	}
	result.Node = master
	says := master + " says: %s" // its texts call it "this node"
	result.Refused = phrase.IfSet(says, result.Refused)
	for i := range result.Handovers {
		h := &result.Handovers[i]
		h.Problem = phrase.IfSet(says, h.Problem)
		h.Connections.NoLinger = phrase.IfSet(says, h.Connections.NoLinger)
	}
	return result, nil
}
