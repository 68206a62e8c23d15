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
	// ExchangeInterval is the time between two exchanges while nothing happens.
	ExchangeInterval = 5 * time.Second
	// exchangeTimeout is how long the other directors may take to answer.
	exchangeTimeout = 3 * time.Second
	// operatorTimeout is how long an operator waits for an exchange. It allows for an earlier exchange that is still
	// running.
	operatorTimeout = 2*exchangeTimeout + time.Second
)

// Two problems that a partner can have.
const (
	silent   = api.PartnerSilent           // it is away
	notAsked = "it has not been asked yet" // its exchange has not ended in time
)

// Run exchanges records with the other directors after each call of Wake and from time to time, until ctx ends.
func (p *Syncer) Run(ctx context.Context) {
	_ = p.node.Visit(ctx, func(v nodeview.View, store *override.Store) error {
		p.resumeMaintenance(v, store)
		return nil
	})
	for {
		p.node.RereadAdvertKeys(ctx)
		p.ExchangeAll(ctx)
		p.configs.save() // repeats a write that has failed
		select {
		case <-ctx.Done():
			return
		case <-p.wake:
		case <-time.After(ExchangeInterval):
		}
	}
}

// ExchangeAll exchanges records with all other directors, and returns the result for each. Without a key there are no
// results.
func (p *Syncer) ExchangeAll(ctx context.Context) []api.Partnership {
	if p.link == nil {
		return nil
	}
	results, err := p.exchanges.Wait(ctx, operatorTimeout)
	if err != nil { // the disk with the keys may not answer
		results = slicesx.Map(p.last.Load().results, func(r api.Partnership) api.Partnership {
			r.Problem = cmp.Or(r.Problem, notAsked)
			return r
		})
	}
	return results
}

// exchangeOnce is one exchange with all other directors. Only Syncer.exchanges calls it.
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

// setShown sets the results for the status. A node that could not be reached keeps its previous result until it has
// been unreachable for an ExchangeInterval, because a link that has just returned loses the first packets.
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

// exchangeWithAll exchanges records with every director that may have the same key, and records the results.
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
		case alreadyReached: // other senders may have used the same name, such as a previous process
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

// expectedNodes returns the nodes that the configuration names. If it names none, it returns the directors that were
// heard and have proven the key before.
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

// peersToAsk returns the other directors that are alive and may have the same key.
func peersToAsk(v nodeview.View) []peermsg.Peer {
	return slicesx.Filter(v.AllPeers, func(other peermsg.Peer) bool {
		if other.Node == v.Config.Node || other.Silent(v.Now) {
			return false
		}
		nameFits := len(v.Nodes) == 0 || slices.Contains(v.Nodes, other.Node)
		return nameFits && eligibility.InCluster(v.Config, v.Masters, other)
	})
}

// exchangeWith sends the records of this node to another director, and merges those in its answer.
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
	return nil
}

// Exchange implements api.Partner.
func (p *Syncer) Exchange(ctx context.Context, theirs api.Exchange) (api.Exchange, error) {
	const answered = false
	if err := p.merge(ctx, theirs.Node, theirs, answered); err != nil {
		return api.Exchange{}, err
	}
	return p.export(ctx, theirs)
}

// export builds a message with the records of this node. For theirs, see Shared.Export.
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

// merge checks that a message is from the expected node, and adopts its newer records. For answered, see Shared.Merge.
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
