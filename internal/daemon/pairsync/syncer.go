// Package pairsync keeps nodes that have the same pair key in sync. Such nodes are called "partners", and they send
// each other requests over TLS; see [Link]. These requests wait for the network, so they run outside the director's
// loop and use [Node.Visit] to reach the director's state.
//
// # Exchanges
//
// Every few seconds, and whenever something changes, [Syncer.Run] performs an "exchange" with each partner: both sides
// send their records and merge what they receive. The records are the real server overrides, the maintenance requests,
// and the config that was last confirmed for the pair. Each has a sequence number called its "stamp", and the highest
// stamp wins. There's no leader, so either node can accept a command while the other is away (not running or not
// heard).
//
// # Changing the config on all nodes
//
// A "pair change" is a config change made with haldir reload --pair. [Syncer.Reload] validates it on every node and
// then applies it on one node after another. Each node rolls back on its own timer unless [Syncer.Confirm] reaches it
// first. The nodes then "offer" the confirmed config in their exchanges, so that a partner that was away can "follow",
// which means applying it on its return. The type configSync decides when that's safe, and package reload does the work
// on each node.
//
// docs/reference/pair.md describes the rules, and docs/decisions/pair-key.md explains the design.
package pairsync

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/override"
	"github.com/haldir-lb/haldir/internal/daemon/reload"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// Node is the interface through which a Syncer reads and changes the director's state.
type Node interface {
	// Visit runs f on the director's loop and returns its error. f must not block, and must not keep its arguments
	// after it returns.
	Visit(ctx context.Context, f func(nodeview.View, *override.Store) error) error
	// RereadAdvertKeys rereads the keys that sign messages and adverts, so that a changed key file takes effect.
	RereadAdvertKeys(ctx context.Context)
	// ReadMembers returns the state of the requested real servers in this node's pools and IPVS table.
	ReadMembers(ctx context.Context, request api.MembersRequest) ([]api.Member, error)
}

// Shared is one kind of data that nodes with the same pair key keep in sync, such as real server overrides.
type Shared interface {
	// Export adds this node's records to the outgoing message to. If that message is a response, theirs is the request
	// that it answers. If it's a request, theirs only holds the other node's name.
	Export(ctx context.Context, to *api.Exchange, theirs api.Exchange) error
	// Merge adopts any records from the other node that are newer than this node's. answered is true if theirs is a
	// response to this node's request, and false if it's a request.
	Merge(ctx context.Context, theirs api.Exchange, answered bool) error
}

// Options configures a Syncer.
type Options struct {
	// Connect creates the link to the other nodes, and is nil if there are none. Keys reads the pair keys.
	Connect Connector
	Keys    func() ([]secret.Key, error)
	// Admitter answers the machines that join with a token.
	Admitter api.Admitter

	Reloader *reload.Reloader
	// Maintenance turns this node's maintenance mode on or off.
	Maintenance func(context.Context, api.MaintenanceRequest) (api.MaintenanceResult, error)
	// HandOver hands over virtual routers that this node is master of.
	HandOver func(context.Context, api.FailoverRequest) (api.FailoverResult, error)
	// OrderLinger sets the linger for another node's maintenance; see handover.Procedures.OrderLinger.
	OrderLinger func(ctx context.Context, node string, duration *api.Milliseconds) (done func(), err error)
	// Events returns this node's events.
	Events func(context.Context) ([]journal.Event, error)
	// LastMove returns the ID of this node's newest event that's timeline.AboutMoves.
	LastMove func() uint64
	// Shared lists data to keep in sync in addition to the overrides, the config and the moves, which are always included.
	Shared      []Shared
	StateFolder *statefile.Folder
}

// Syncer shares overrides, maintenance requests and config changes with the other nodes that have the same pair key. It
// also serves their requests, by implementing api.Partner. It's safe for concurrent use.
type Syncer struct {
	Options
	node    Node
	env     nodeview.Env
	configs *configs
	moves   *moves
	link    Link // nil if there are no other nodes

	wake chan struct{} // makes Run start the next exchange early
	// exchanges runs exchangeOnce for any number of callers, one run at a time.
	exchanges syncx.Rounds[[]api.Partnership]

	askingUnheard atomic.Bool // a sync that askUnheard has started is still running

	last   atomic.Pointer[outcome] // the outcome of the last exchange; never nil
	drains sync.Map                // each partner's real server drains, as desired.Overrides by node name
}

// outcome is the result of one round of syncing with all other nodes. Once it's stored in Syncer.last, it's never
// modified.
type outcome struct {
	results []api.Partnership
	reached []peermsg.Peer    // the nodes that answered
	shown   []api.Partnership // the results that the status shows; see setShown
	// unreached holds the nodes that gave no response at all, each with the start time of the first round in which it
	// failed that way.
	unreached map[string]time.Time
	keyErr    error // why the pair keys can't be used
}

// New returns a Syncer, loading its saved state from the state directory. Call Run to start syncing.
func New(n Node, o Options, env nodeview.Env) *Syncer {
	p := &Syncer{Options: o, node: n, env: env, wake: make(chan struct{}, 1)}
	if o.Connect != nil {
		p.link = o.Connect(p, o.Admitter, env)
	}
	p.configs = newConfigs(o.Reloader, o.StateFolder, env, p.Wake, p.retire)
	p.moves = newMoves(o.LastMove, o.StateFolder, p.Wake)
	p.Reloader.OnLocalChange(p.withdrawOffer)
	p.Reloader.OnAutomaticRollback(func(ctx context.Context) { p.undoOnPartners(ctx, alsoReached) })
	p.Shared = slices.Concat(o.Shared, []Shared{overrides{p}, p.configs, p.moves})
	p.exchanges = syncx.Rounds[[]api.Partnership]{Run: p.exchangeOnce, Start: env.Go}
	p.last.Store(&outcome{})
	return p
}

// Wake makes Run sync with the other nodes as soon as possible. It doesn't block.
func (p *Syncer) Wake() { syncx.Wake(p.wake) }

// Keyed reports whether this node has a pair key.
func (p *Syncer) Keyed() bool { return p.link != nil && p.link.Keyed() }

// whyNoKey returns the error that keeps this node from using its pair key. If there was no error, it returns the text
// none.
func (p *Syncer) whyNoKey(none string) string {
	if err := p.last.Load().keyErr; err != nil {
		return err.Error()
	}
	return none
}

// Report is what haldir status shows about the other nodes that share the pair key.
type Report struct {
	Partners []api.Partnership // the result of the last sync with each node
	// KeyProblem is why this node can't use its pair key, or empty.
	KeyProblem string
	Different  map[string][]string // how each node's config differs from this node's, by node name
	OtherWaits bool                // a config change is waiting to be confirmed on another node
	// Identified says where each node last proved that it has the pair key, by node name. It survives a reboot.
	Identified map[string]eligibility.Origin
}

// Report returns the current state of syncing with the other nodes, for haldir status.
func (p *Syncer) Report() Report {
	r := Report{
		Partners:   p.last.Load().shown,
		KeyProblem: p.whyNoKey(""),
		Different:  make(map[string][]string),
		Identified: make(map[string]eligibility.Origin),
	}
	for name, known := range p.configs.state().partners {
		r.Identified[name] = eligibility.Origin{Interface: known.Interface, Address: known.Address}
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

// operatorName returns "USER on NODE" for the caller in ctx, which tells the other nodes who made a request and where.
func (p *Syncer) operatorName(ctx context.Context) string {
	return api.CallerOf(ctx).String() + " on " + p.name()
}

func (p *Syncer) record(events []journal.Event) {
	for _, e := range events {
		p.env.Record(e)
	}
}
