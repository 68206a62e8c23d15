package pairsync

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/reload"
	"github.com/haldir-lb/haldir/internal/problems"
	"github.com/haldir-lb/haldir/internal/statefile"
)

// ConfirmedFile is the file in the state directory that records which config was last confirmed for the pair.
const ConfirmedFile = "confirmed.json"

var (
	// unfollowed is the problem that's reported when this node can't apply a config that was confirmed while it was
	// away.
	unfollowed = problems.Kind{
		Log:   "cannot apply the configuration of the other node; retrying",
		Level: slog.LevelError,
	}

	unsavedChange   = problems.Kind{Log: "cannot save the confirmed change", Level: slog.LevelError, Quiet: true}
	unsavedPartners = problems.Kind{
		Log:   "cannot save what is known of the other node",
		Level: slog.LevelWarn,
		Quiet: true,
	}
)

// otherConfig is this node's copy of another node's config, and how the two differ. It's the zero value if both nodes
// run the same config.
type otherConfig struct {
	digest       string
	files        []config.Text
	differences  []string // the differences from this node's config, one line each
	listsUs      bool     // this node is one of its nodes
	comparedWith string   // the digest of this node's config when the differences were computed
}

// configs keeps this node's config in step with the other nodes'. It passes events to the configSync state machine and
// performs the resulting actions, such as saving state or reloading. It also tracks how the other nodes' configs differ
// from this one's. It implements Shared and is safe for concurrent use.
type configs struct {
	reloader *reload.Reloader
	env      nodeview.Env
	wake     func()                      // starts a sync with the other nodes
	retire   func(context.Context) error // takes this node out of the election

	// confirming counts the calls to Syncer.Confirm that are in progress. While there are any, this node keeps
	// reporting its change as unconfirmed. Otherwise another node could confirm on its own after a sync, and the
	// operator wouldn't get its response.
	confirming atomic.Int32

	mu            sync.Mutex
	sync          configSync
	confirmedFile *statefile.File[api.Confirmed]
	partnersFile  *statefile.File[map[string]partnerInfo]
	different     map[string]otherConfig // by node
}

// newConfigs returns a configs with the state that's saved in the state directory.
func newConfigs(
	r *reload.Reloader, state *statefile.Folder, env nodeview.Env, wake func(), retire func(context.Context) error,
) *configs {
	c := &configs{
		reloader:      r,
		env:           env,
		wake:          wake,
		retire:        retire,
		confirmedFile: statefile.NewFile[api.Confirmed](state, ConfirmedFile, unsavedChange),
		partnersFile:  statefile.NewFile[map[string]partnerInfo](state, "partners.json", unsavedPartners),
		different:     make(map[string]otherConfig),
	}
	partners := c.partnersFile.Load("a reload of the pair is refused until the other node has answered")
	confirmed := c.confirmedFile.Load("a node that was away may keep its old configuration")
	c.sync = newConfigSync(confirmed, partners, r.State().Settled)
	return c
}

func localConfigOf(s reload.State) localConfig {
	return localConfig{
		digest:      s.Config.Digest(),
		settled:     s.Settled(),
		waits:       !s.Until.IsZero(),
		waitsOnPair: s.WaitsOnPair(),
	}
}

// state returns a copy of the state machine, which the caller may read without the mutex.
func (c *configs) state() configSync {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sync
}

// others returns what's known about the other nodes' configs, by node name.
func (c *configs) others() map[string]otherConfig {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.different)
}

// handle passes an event to the configSync state machine and performs the actions that it returns.
func (c *configs) handle(in input) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	local := localConfigOf(c.reloader.State())
	actions := c.sync.step(now, local, in)
	c.carryOut(actions)
}

// carryOut performs the actions that configSync.step returned. It doesn't block, because anything slow runs in the
// background. The caller must hold c.mu.
func (c *configs) carryOut(actions []action) {
	for _, a := range actions {
		switch a := a.(type) {
		case saveConfirmed:
			c.env.Problems.Set(unfollowed, nil)
			c.confirmedFile.Set(c.sync.confirmed)
		case savePartners:
			c.partnersFile.Set(c.sync.partners)
		case ask:
			c.wake()
		case confirm:
			c.env.Go(func() {
				ctx := c.onBehalfOf(a.confirmedOn)
				_, _ = c.reloader.Confirm(ctx, reload.AllNodes, c.installed)
			})
		case follow:
			files := c.different[a.from].files
			c.env.Go(func() { c.follow(a, files) })
		}
	}
}

// onBehalfOf returns a background context whose journal events say that this node is repeating what an operator did on
// the named node.
func (c *configs) onBehalfOf(name string) context.Context { return c.env.As("haldir, as on " + name) }

// Export implements Shared. It adds this node's config digest and its record of the last confirmed config. The config
// files themselves are only added to a response, and only if the other node neither runs them nor has a copy.
func (c *configs) Export(_ context.Context, to *api.Exchange, theirs api.Exchange) error {
	s := c.reloader.State()
	c.mu.Lock()
	defer c.mu.Unlock()
	to.Digest = s.Config.Digest()
	to.Confirmed = c.sync.confirmed
	to.Waits = s.WaitsOnPair() || c.confirming.Load() > 0
	isRequest := theirs.Digest == ""
	lacksOurFiles := theirs.Digest != to.Digest && theirs.Known != to.Digest
	if isRequest {
		to.Known = c.different[theirs.Node].digest
	} else if lacksOurFiles {
		to.Files = s.Config.Texts
	}
	return nil
}

// Merge implements Shared. If the message shows that this node missed a config that was confirmed for the pair, it
// applies that config in the background.
func (c *configs) Merge(_ context.Context, theirs api.Exchange, answered bool) error {
	if !answered {
		c.handle(heard{Exchange: theirs})
		return nil
	}
	compared := c.reloader.State().Config
	known := c.others()[theirs.Node]
	other := c.compare(compared, known, theirs) // parses the files, so don't hold the mutex

	c.mu.Lock()
	defer c.mu.Unlock()
	c.different[theirs.Node] = other
	s := c.reloader.State()
	answer := heard{
		Exchange:  theirs,
		isAnswer:  true,
		haveFiles: other.digest == theirs.Digest,
		overtaken: s.Config != compared,
	}
	actions := c.sync.step(time.Now(), localConfigOf(s), answer)
	c.carryOut(actions)
	return nil
}

// compare updates known, this node's copy of another node's config, from that node's response. It recomputes the
// differences from the running config only if either config has changed.
func (c *configs) compare(running *config.Config, known otherConfig, theirs api.Exchange) otherConfig {
	if theirs.Digest == running.Digest() {
		return otherConfig{}
	}
	if theirs.Files != nil {
		known = otherConfig{digest: theirs.Digest, files: theirs.Files}
	}
	// The files may be missing: if this node reloaded after sending its request, the other node couldn't know that it
	// needed to send them.
	haveFiles := known.digest == theirs.Digest
	if !haveFiles || known.comparedWith == running.Digest() {
		return known
	}
	known.comparedWith = running.Digest()
	other, err := c.reloader.LoadTexts(known.files, config.HostValues{Node: running.Node})
	if err != nil {
		known.differences = reload.ErrorLines(err)
	} else {
		known.differences = load.Changes(running, other)
		known.listsUs = other.Directs()
	}
	return known
}

// follow applies config files that were confirmed on another node while this node was away, or retires this node if
// they no longer list it. A retry starts with a dry run, so that only the first failure gets reported.
func (c *configs) follow(f follow, files []config.Text) {
	ctx := c.onBehalfOf(f.from)
	next, err := c.reloader.LoadTexts(files, config.HostValues{Node: c.reloader.State().Config.Node})
	if err == nil && !next.Directs() {
		if err = c.retire(ctx); err != nil {
			err = fmt.Errorf("the pair's config no longer lists this node, but it can't leave the election: %w", err)
		}
		c.env.Problems.Set(unfollowed, err)
		return
	}

	request := api.ReconfigureRequest{DryRun: true, Change: &api.Change{From: f.from, Files: files}}
	if f.again {
		check, err := c.reloader.Reconfigure(ctx, request, reload.AllNodes)
		if err != nil || len(check.Errors) > 0 {
			return
		}
	}
	request.DryRun = false
	result, err := c.reloader.Reconfigure(ctx, request, reload.AllNodes)
	if result.Applied {
		c.handle(followed{f.offer})
		return
	}
	if len(result.Errors) > 0 {
		err = errors.New(result.Errors[0])
	}
	if err != nil {
		err = fmt.Errorf("this node refuses the files of %s, which were confirmed for the pair: %w", f.from, err)
		c.env.Problems.Set(unfollowed, err)
	}
}

// installed is the callback for reload.Reloader. It tells the state machine that a confirmed haldir reload --pair is in
// this node's config files.
func (c *configs) installed(change reload.Installed) {
	c.handle(installed{digest: change.Digest, before: change.Before})
}

// save writes ConfirmedFile again if an earlier write failed.
func (c *configs) save() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.confirmedFile.Set(c.sync.confirmed)
}
