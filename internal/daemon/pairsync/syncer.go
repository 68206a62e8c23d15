// Package pairsync connects directors that have the same pair key. They exchange stamped records, of which the newest
// wins: the overrides of operators, and the configuration that was last confirmed for the pair. They also reload,
// confirm and roll back together. The procedures wait for the network, so they run outside the director's loop.
package pairsync

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/override"
	"github.com/haldir-lb/haldir/internal/daemon/reload"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// Node is what the procedures need of the director.
type Node interface {
	// Visit runs a function on the director's loop, and returns its error. The function must neither block nor keep
	// its arguments.
	Visit(ctx context.Context, f func(nodeview.View, *override.Store) error) error
	// RereadAdvertKeys makes the speaker use a changed key file.
	RereadAdvertKeys(ctx context.Context)
	// ReadMembers returns the place of real servers in the pools and the kernel of this node.
	ReadMembers(ctx context.Context, request api.MembersRequest) ([]api.Member, error)
}

// Shared is one kind of records in the exchange.
type Shared interface {
	// Export adds the records of this node to a message. The argument theirs is the request that the message answers.
	// If the message is itself a request, theirs has only the name of the node.
	Export(ctx context.Context, to *api.Exchange, theirs api.Exchange) error
	// Merge adopts the newer records of another node. The argument answered is true if that node has answered a
	// request of this one.
	Merge(ctx context.Context, theirs api.Exchange, answered bool) error
}

// Options configures a Syncer.
type Options struct {
	// Connect is nil if there are no other directors. Keys reads the pair keys.
	Connect Connector
	Keys    func() ([]secret.Key, error)

	Reloader *reload.Reloader
	// Maintenance switches the maintenance of this node on or off.
	Maintenance func(context.Context, api.MaintenanceRequest) (api.MaintenanceResult, error)
	// Shared lists further records to exchange.
	Shared      []Shared
	StateFolder *statefile.Folder
}

// Syncer is this node's side of the connections to its partners. It is safe for concurrent use.
type Syncer struct {
	Options
	node    Node
	env     nodeview.Env
	configs *configs
	link    Link // nil if there are no other directors

	wake      chan struct{} // starts an exchange
	exchanges syncx.Rounds[[]api.Partnership]

	last   atomic.Pointer[outcome] // the outcome of the last exchange; never nil
	drains sync.Map                // the drains of each partner as desired.Overrides, by node
}

// outcome is the result of an exchange with all other directors. It is replaced, never changed.
type outcome struct {
	results []api.Partnership
	reached []peermsg.Peer    // the directors that answered
	shown   []api.Partnership // the results that the status shows; see setShown
	// unreached maps each node that gives no answer at all to the start of the first exchange that failed in that way.
	unreached map[string]time.Time
	keyErr    error // why the keys are not used
}

// New returns a Syncer that does nothing until Run. It reads the state directory.
func New(n Node, o Options, env nodeview.Env) *Syncer {
	p := &Syncer{Options: o, node: n, env: env, wake: make(chan struct{}, 1)}
	if o.Connect != nil {
		p.link = o.Connect(p, env)
	}
	p.configs = newConfigs(o.Reloader, o.StateFolder, env, p.Wake)
	p.Reloader.OnLocalChange(p.withdrawOffer)
	p.Shared = slices.Concat(o.Shared, []Shared{overrides{p}, p.configs})
	p.exchanges = syncx.Rounds[[]api.Partnership]{Run: p.exchangeOnce, Start: env.Go}
	p.last.Store(&outcome{})
	return p
}

// Wake starts an exchange soon.
func (p *Syncer) Wake() { syncx.Wake(p.wake) }

// Keyed reports whether this node has a pair key.
func (p *Syncer) Keyed() bool { return p.link != nil && p.link.Keyed() }

// whyNoKey returns why this node uses no pair key, or the given text if it just has none.
func (p *Syncer) whyNoKey(none string) string {
	if err := p.last.Load().keyErr; err != nil {
		return err.Error()
	}
	return none
}

// Report is what the status shows of the partners.
type Report struct {
	Partners   []api.Partnership // of the last exchange
	KeyProblem string
	Different  map[string][]string // how the configurations of the partners differ, by node
	OtherWaits bool                // a change waits to be confirmed on a partner
}

// Report returns the present state.
func (p *Syncer) Report() Report {
	r := Report{
		Partners:   p.last.Load().shown,
		KeyProblem: p.whyNoKey(""),
		Different:  make(map[string][]string),
	}
	for name, other := range p.configs.others() {
		r.Different[name] = other.differences
		if !r.OtherWaits {
			r.OtherWaits = p.configs.state().partners[name].Waits
		}
	}
	return r
}

// name returns the name of this node.
func (p *Syncer) name() string { return p.Reloader.State().Config.Node }

// operatorName returns the text that tells the other directors which operator made a request, and on which node.
func (p *Syncer) operatorName(ctx context.Context) string {
	return api.CallerOf(ctx).String() + " on " + p.name()
}

func (p *Syncer) record(events []journal.Event) {
	for _, e := range events {
		p.env.Record(e)
	}
}
