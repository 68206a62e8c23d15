// Package reload replaces the running configuration of one node. It also returns to the previous one, on request or
// if a change is not confirmed in time, and keeps both for the director that follows a crash. Its procedures wait for
// disks and the kernel, so they run outside the director's loop, one at a time.
package reload

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// Node is what a reload needs of the director.
type Node interface {
	// Preview reads what the next configuration needs from the host, and what this node knows of the pair. It changes
	// nothing. An error refuses the configuration.
	Preview(ctx context.Context, running, next *config.Config) (Preview, error)
	// Activate makes a configuration the running one. It returns a line for each override of an operator that this has
	// ended.
	Activate(ctx context.Context, c Candidate) (dropped []string, err error)
	// AwaitHost waits until the host has followed.
	AwaitHost(ctx context.Context) (apply.Outcome, error)
}

// Preview is the result of Node.Preview.
type Preview struct {
	Keys   []vrrp.HMACKey     // for the adverts
	Live   ipvsctl.LiveTable  // the changed services in the kernel, or nil if none has changed
	Inputs eligibility.Inputs // with only the directors that this node trusts
	// Stopped lists the working services that the firewall of this host would stop.
	Stopped config.Diagnostics
	// Untested has warnings about working services that the firewall might stop, because they couldn't be tested.
	Untested []string
	Taken    []Taken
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

// State is what runs, and what may replace it.
type State struct {
	Config *config.Config
	Rollback
	Last *api.ReloadResult // nil before the first reload
	// Refusal is the first error of the last reload. It is empty if that was applied, or the files have been corrected.
	Refusal string

	refusedStamp string        // the stamp of the files that Refusal is about
	fileTexts    []config.Text // what was last loaded from the files of this node, or installed there
}

// Settled returns the digest of the running configuration, without a change of the pair that waits to be confirmed.
func (s State) Settled() string {
	if s.WaitsOnPair() {
		return s.Before
	}
	return s.Config.Digest()
}

// Reloader owns the history of the configuration. It is safe for concurrent use.
type Reloader struct {
	Options
	node Node
	env  nodeview.Env
	turn syncx.Turn // the lock that a reload, a confirmation or an installation holds

	stopping atomic.Bool
	watching syncx.Turn // the lock that a look at the files holds
	watch    fileWatch  // guarded by watching

	// The backups of the files, from the first installation on; guarded by turn.
	backups     load.Backups
	backupsFile *statefile.File[load.Backups]

	mu            sync.Mutex
	state         State
	onLocalChange func() (losses []string)
}

// New returns a Reloader. Its method First must be called before all others.
func New(n Node, o Options, env nodeview.Env) *Reloader {
	return &Reloader{
		Options:       o,
		node:          n,
		env:           env,
		turn:          syncx.NewTurn(),
		watching:      syncx.NewTurn(),
		onLocalChange: func() []string { return nil },
	}
}

// OnLocalChange sets a function that is called when a reload or a rollback has changed only this node. It must be set
// before the first reload. The function returns what clients may lose by that.
func (r *Reloader) OnLocalChange(f func() (losses []string)) { r.onLocalChange = f }

// State returns the present state.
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

// Stop refuses all further changes, because the node stops.
func (r *Reloader) Stop() { r.stopping.Store(true) }

// Tick starts the work that is due, in the background. It must be called once a second, and never blocks.
func (r *Reloader) Tick(now time.Time) {
	s := r.State()
	if timex.Reached(s.Until, now) {
		r.betweenReloads(r.undoUnconfirmed) // an operator may be confirming it
	}
	if r.stopping.Load() {
		return
	}
	r.watchFiles(s, now)
	if r.Forgotten() || r.env.Problems.Err(unsaved) != nil {
		r.betweenReloads(func() { _ = r.Remember() })
	}
}

func (r *Reloader) takeTurn(ctx context.Context) error {
	if err := r.turn.Take(ctx); err != nil {
		return fmt.Errorf("waiting for another reload: %w", err)
	}
	return nil
}

// betweenReloads runs a function in the background, and delays the next reload until it has ended. During a reload it
// does nothing, so the caller has to try again.
func (r *Reloader) betweenReloads(f func()) {
	if r.turn.TryTake() {
		r.env.Go(func() {
			defer r.turn.Release()
			f()
		})
	}
}
