package pairsync

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/override"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const (
	// ExchangeInterval is how often the nodes sync with each other while nothing changes.
	ExchangeInterval = 5 * time.Second
	// exchangeTimeout is how long the other nodes have to respond.
	exchangeTimeout = 3 * time.Second
	// operatorTimeout is how long ExchangeAll, and so an operator's command, waits for a sync. It leaves time for an
	// earlier sync that's still running to finish first.
	operatorTimeout = 2*exchangeTimeout + time.Second
)

// Values of api.Partnership.Problem for a node that this one couldn't sync with.
const (
	silent   = api.PartnerSilent   // the node is away: it has stopped or isn't sending status messages
	notAsked = api.PartnerNotAsked // the sync with the node didn't finish in time
)

// Run syncs with the other nodes every ExchangeInterval and after each call to Wake, until ctx is done.
func (p *Syncer) Run(ctx context.Context) {
	_ = p.node.Visit(ctx, func(v nodeview.View, store *override.Store) error {
		p.resumeMaintenance(v, store)
		return nil
	})
	for {
		p.reinstateRenamed(ctx)
		p.node.RereadAdvertKeys(ctx)
		p.ExchangeAll(ctx)
		p.askUnheard()
		p.configs.save() // retry if an earlier write failed
		p.copyMoves(ctx)
		select {
		case <-ctx.Done():
			return
		case <-p.wake:
		case <-time.After(ExchangeInterval):
		}
	}
}

// ExchangeAll syncs with all other nodes and returns the result for each, or nothing if this node has no pair key. If
// the sync doesn't finish in time, it returns the nodes from the previous one, each with a problem.
func (p *Syncer) ExchangeAll(ctx context.Context) []api.Partnership {
	if p.link == nil {
		return nil
	}
	results, err := p.exchanges.Wait(ctx, operatorTimeout)
	if err != nil { // for example, the disk with the key file isn't responding
		results = slicesx.Map(p.last.Load().results, func(r api.Partnership) api.Partnership {
			r.Problem = cmp.Or(r.Problem, notAsked)
			return r
		})
	}
	return results
}

// exchangeOnce rereads the pair keys, syncs once with all other nodes, and stores the outcome in p.last. It also
// retries writing a confirmed config to disk. Only Syncer.exchanges may call it, so that runs don't overlap.
func (p *Syncer) exchangeOnce() []api.Partnership {
	next := outcome{keyErr: p.useKeys()}
	ctx, cancel := context.WithTimeout(p.env.Background, exchangeTimeout)
	defer cancel()
	if p.Keyed() {
		p.exchangeWithAll(ctx, &next)
		next.setShown(p.last.Load())
		p.Reloader.Install(p.configs.installed)
	}
	before := p.last.Swap(&next)
	for _, r := range next.results {
		if !slices.Contains(before.results, r) {
			p.env.Log.Info("sharing overrides", "node", r.Node, "problem", r.Problem)
		}
	}
	return next.results
}

// setShown fills in o.shown, the results that haldir status displays. A node that can't be reached keeps its result
// from the previous outcome until it has been unreachable for an ExchangeInterval, because a link that has just come
// back loses the first packets.
func (o *outcome) setShown(before *outcome) {
	o.shown = slices.Clone(o.results)
	for i, r := range o.results {
		began, unreached := o.unreached[r.Node]
		if !unreached {
			continue
		}
		since := cmp.Or(before.unreached[r.Node], began)
		o.unreached[r.Node] = since
		previous, known := findPartner(before.shown, r.Node)
		if known && began.Sub(since) < ExchangeInterval {
			o.shown[i] = previous
		}
	}
}

// findPartner returns the result for the node with the given name.
func findPartner(results []api.Partnership, name string) (api.Partnership, bool) {
	return slicesx.Find(results, func(r api.Partnership) bool { return r.Node == name })
}

// hasPeer reports whether one of the peers has the given node name.
func hasPeer(peers []peermsg.Peer, name string) bool {
	return slices.ContainsFunc(peers, func(p peermsg.Peer) bool { return p.Node == name })
}

// exchangeWithAll syncs in parallel with every live node that may have the same pair key, and stores the results in o.
// A node that's expected but isn't sending status messages is recorded as silent.
func (p *Syncer) exchangeWithAll(ctx context.Context, o *outcome) {
	began := time.Now()
	o.unreached = make(map[string]time.Time)
	known := p.configs.state().partners
	var others []peermsg.Peer
	problems := make(map[string]string) // by node
	err := p.node.Visit(ctx, func(v nodeview.View, _ *override.Store) error {
		for _, name := range expectedNodes(v, known) {
			problems[name] = silent // until it answers
		}
		delete(problems, v.Config.Node)
		others = peersToAsk(v)
		return nil
	})
	if err != nil {
		return
	}

	errs := make([]error, len(others))
	var exchanges sync.WaitGroup
	for i, other := range others {
		exchanges.Go(func() { errs[i] = p.exchangeWith(ctx, other) })
	}
	exchanges.Wait()

	for i, other := range others {
		alreadyReached := hasPeer(o.reached, other.Node)
		switch {
		case alreadyReached: // another sender, such as a previous process, may have used the same name
		case errs[i] != nil && eligibility.Stopped(other): // it counts as silent
		case errs[i] != nil:
			problems[other.Node] = reason(errs[i])
			if isUnreachable(errs[i]) {
				o.unreached[other.Node] = began
			}
		default:
			problems[other.Node] = ""
			o.reached = append(o.reached, other)
			delete(o.unreached, other.Node)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(problems)) {
		o.results = append(o.results, api.Partnership{Node: name, Problem: problems[name]})
	}
}

// expectedNodes returns the names of the nodes that this one should be able to sync with, which are normally the ones
// in the config. If the config names none, it returns the nodes that have been heard and that have proved before that
// they have the pair key.
func expectedNodes(v nodeview.View, known map[string]partnerInfo) (names []string) {
	if len(v.Nodes) > 0 {
		return v.Nodes
	}
	for _, other := range v.AllPeers {
		hasProvenKey := known[other.Node].Address.IsValid()
		if hasProvenKey && eligibility.InCluster(v.Config, v.Masters, other) {
			names = append(names, other.Node)
		}
	}
	return names
}

// peersToAsk returns the other nodes to sync with: those that belong to this cluster and are sending status messages.
// Whether they have the same pair key only shows when this node connects.
func peersToAsk(v nodeview.View) []peermsg.Peer {
	return slicesx.Filter(v.AllPeers, func(other peermsg.Peer) bool {
		if other.Node == v.Config.Node || other.Silent(v.Now) {
			return false
		}
		nameFits := len(v.Nodes) == 0 || slices.Contains(v.Nodes, other.Node)
		return nameFits && eligibility.InCluster(v.Config, v.Masters, other)
	})
}

// exchangeWith syncs with one other node: it sends this node's records, merges the ones in the response, and remembers
// the address that answered.
func (p *Syncer) exchangeWith(ctx context.Context, other peermsg.Peer) error {
	ours, err := p.export(ctx, api.Exchange{Node: other.Node})
	if err != nil {
		return err
	}
	theirs, err := p.link.Client(other, "").Exchange(ctx, ours)
	if err != nil {
		return err
	}
	const answered = true
	if err := p.merge(ctx, other.Node, theirs, answered); err != nil {
		return err
	}
	p.configs.handle(answeredAt{node: other.Node, iface: other.Interface, address: other.From})
	if p.configs.listsThisNode(theirs) {
		_ = p.node.Visit(ctx, func(v nodeview.View, _ *override.Store) error { // or else after the next sync
			p.reinstate(v, "the pair's config lists this node again")
			return nil
		})
	}
	return nil
}

// Exchange implements api.Partner. It merges the records in another node's sync request, and responds with this node's
// records.
func (p *Syncer) Exchange(ctx context.Context, theirs api.Exchange) (api.Exchange, error) {
	const answered = false
	if err := p.merge(ctx, theirs.Node, theirs, answered); err != nil {
		return api.Exchange{}, err
	}
	return p.export(ctx, theirs)
}

// export builds a sync message with this node's records. For a response, theirs is the request being answered. For a
// request, it only holds the other node's name.
func (p *Syncer) export(ctx context.Context, theirs api.Exchange) (api.Exchange, error) {
	ours := api.Exchange{Node: p.name()}
	for _, s := range p.Shared {
		if err := s.Export(ctx, &ours, theirs); err != nil {
			return api.Exchange{}, err
		}
	}
	ours.At = time.Now()
	return ours, nil
}

// merge adopts the newer records in the sync message theirs, after checking that it's from the node called from and
// that this isn't our own name. answered is true for a response, and false for a request.
func (p *Syncer) merge(ctx context.Context, from string, theirs api.Exchange, answered bool) error {
	ownName := p.name()
	if theirs.Node != from || from == ownName {
		return api.Invalid("the node that answers is called %q, and this one %q", theirs.Node, ownName)
	}
	for _, s := range p.Shared {
		if err := s.Merge(ctx, theirs, answered); err != nil {
			return err
		}
	}
	return nil
}
