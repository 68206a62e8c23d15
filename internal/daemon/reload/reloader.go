// Package reload loads and replaces one node's running config. It implements haldir reload, rollback and confirm for
// that node, and package pairsync builds the versions for the whole pair on top of it.
//
// A reload has four steps: load and validate the new config ([Reloader.Prepare]), make it the running one
// ([Node.Activate]), save it ([Reloader.Remember]), and wait for the kernel. These steps wait for disks and the kernel,
// so they run outside the director's loop. A lock called the "turn" lets only one reload run at a time.
//
// # The running config and the files
//
// The running config isn't always what the config files on disk say. The operator may be editing them, or may have
// rolled back. So the Reloader saves the running and the previous config in [InForceFile], and a director process that
// replaces a crashed one continues from there. A normal start reads the config files, so the Reloader also watches them
// and warns if a start would fail.
//
// # Confirmation
//
// A reload can require confirmation. If the operator doesn't confirm it in time, or if it causes an outage, the
// Reloader rolls back to the previous config.
//
// A "pair change" is a reload made with haldir reload --pair. The other node receives the config over the network and
// runs it from memory. It only "installs" it, which means writing it to its own config files, once the change is
// confirmed.
package reload

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// Node is the interface through which a reload reads and changes the director's state.
type Node interface {
	// Preview tests whether this host can run the config next, and collects what the reload needs to know about the
	// host and the other nodes. It changes nothing. If it returns an error, the config is refused.
	Preview(ctx context.Context, running, next *config.Config) (Preview, error)
	// Activate makes the candidate the running config. It returns one line of text for each real server override that
	// the change has removed.
	Activate(ctx context.Context, c Candidate) (dropped []string, err error)
	// AwaitHost waits until the running config has been applied to the kernel.
	AwaitHost(ctx context.Context) (apply.Outcome, error)
	// Pools returns the running config with its pools, and the checks, verdicts and overrides that they follow from.
	Pools(ctx context.Context) (desired.Inputs, error)
	// TryChecks runs health checks for a few seconds at most, and returns the verdicts of those that passed or failed.
	TryChecks(ctx context.Context, checks []healthcheck.Target) map[string]healthcheck.Verdict
	// Outage returns which clients aren't being served.
	Outage(ctx context.Context) (Outage, error)
}

// Preview holds what Node.Preview found out about the host and the other nodes before a reload.
type Preview struct {
	Keys   []vrrp.HMACKey     // the keys for signing messages and, with hmac, VRRP adverts
	Live   ipvsctl.LiveTable  // the kernel's current state of the changed services; nil if none changed
	Inputs eligibility.Inputs // for comparing the nodes; includes only trusted nodes' messages
	// Stopped lists what wouldn't work after the reload, such as a service that this host's firewall would block.
	Stopped config.Diagnostics
	// Untested holds warnings about working services that the firewall might block, but that couldn't be tested.
	Untested []string
	// Taken lists the new VIPs that another host already answers for.
	Taken []Taken
	// Down is what isn't being served before the reload.
	Down Down
	// LinksUp says which of this host's interfaces work, by name. It's nil until all of them are known.
	LinksUp map[string]bool
}

// Options configures a Reloader. director.Options describes the fields.
type Options struct {
	Path                   string
	Load                   func(before *config.Config, files []config.Text) (*config.Config, error)
	LoadTexts              func([]config.Text, config.HostValues) (*config.Config, error)
	CheckStart             func() error
	HearAdverts            HearAdverts
	Memory                 *os.File
	Reloading, Ready       func()
	RunFolder, StateFolder *statefile.Folder
}

// State describes a node's running config, the config that a rollback would restore, and the result of the last reload.
type State struct {
	Config *config.Config
	Rollback
	Last *api.ReloadResult // the result of the last reload; nil before the first one
	// Refusal is the first error from the last reload. It's empty if that reload succeeded or the config files have
	// been fixed since.
	Refusal string
	// Outage describes the outage because of which the last change was rolled back, or is empty.
	Outage string

	refusedStamp string        // what Reloader.stamp returned for the config files that were refused
	fileTexts    []config.Text // what this node's config files held when they were last loaded or installed
}

// Settled returns the digest of the running config. While a change made with haldir reload --pair is waiting to be
// confirmed, it returns the digest of the config that the change replaced instead.
func (s State) Settled() string {
	if s.WaitsOnPair() {
		return s.Before
	}
	return s.Config.Digest()
}

// Reloader performs reloads, rollbacks and confirmations on one node, and keeps track of its running and previous
// config. It's safe for concurrent use.
type Reloader struct {
	Options
	node Node
	env  nodeview.Env
	turn syncx.Turn // held during a reload, a confirmation, or the writing of config files

	stopping atomic.Bool
	watching syncx.Turn // held while the config files are being checked for changes
	watch    fileWatch  // guarded by watching

	judging    syncx.Turn // held while an unconfirmed change is being examined for an outage
	judgeAgain time.Time  // guarded by judging; the earliest time for the next examination

	// backups records which backup copies of the config files haldir has made, and backupsFile stores that list. Both
	// are loaded by the first call to installFiles, and are guarded by turn.
	backups     load.Backups
	backupsFile *statefile.File[load.Backups]

	mu             sync.Mutex
	state          State
	onLocalChange  func() (losses []string)
	undoOnPartners func(context.Context)
}

// New returns a Reloader. You must call First before any of its other methods.
func New(n Node, o Options, env nodeview.Env) *Reloader {
	return &Reloader{
		Options:        o,
		node:           n,
		env:            env,
		turn:           syncx.NewTurn(),
		watching:       syncx.NewTurn(),
		judging:        syncx.NewTurn(),
		onLocalChange:  func() []string { return nil },
		undoOnPartners: func(context.Context) {},
	}
}

// OnLocalChange sets a function to call whenever a reload or rollback changes the config on this node only. f returns
// warnings about what clients may lose as a result, which are added to the reload's result. It must be set before the
// first reload.
func (r *Reloader) OnLocalChange(f func() (losses []string)) { r.onLocalChange = f }

// OnAutomaticRollback sets a function that rolls back the other nodes, to call after this node has rolled back a pair
// change that caused an outage or wasn't confirmed. It must be set before the first call to Tick.
func (r *Reloader) OnAutomaticRollback(f func(context.Context)) { r.undoOnPartners = f }

// State returns a copy of the Reloader's current state, including the running config.
func (r *Reloader) State() State {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state
}

// change calls f to modify the state, with the mutex held.
func (r *Reloader) change(f func(*State)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(&r.state)
}

// Stop makes the Reloader refuse all further reloads, rollbacks and confirmations, because haldir is stopping.
func (r *Reloader) Stop() { r.stopping.Store(true) }

// Tick starts periodic work in the background: rolling back a change that wasn't confirmed in time or has caused an
// outage, checking the config files, and saving the running config again if that's needed. Call it once a second. It
// never blocks.
func (r *Reloader) Tick(now time.Time) {
	s := r.State()
	if timex.Reached(s.Until, now) {
		r.betweenReloads(r.undoUnconfirmed) // needs the lock, because an operator may be confirming right now
	}
	if r.stopping.Load() {
		return
	}
	r.watchOutage(s, now)
	r.watchFiles(s, now)
	if r.Forgotten() || r.env.Problems.Err(unsaved) != nil {
		r.betweenReloads(func() { _ = r.Remember() })
	}
}

// takeTurn waits for the lock that lets only one reload run at a time. The caller must release r.turn.
func (r *Reloader) takeTurn(ctx context.Context) error {
	if err := r.turn.Take(ctx); err != nil {
		return fmt.Errorf("waiting for another reload: %w", err)
	}
	return nil
}

// betweenReloads runs f in the background while holding the reload lock, so that no reload can overlap with it. If the
// lock is already taken, it does nothing, and the caller has to try again later.
func (r *Reloader) betweenReloads(f func()) {
	if r.turn.TryTake() {
		r.env.Go(func() {
			defer r.turn.Release()
			f()
		})
	}
}
