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
	"github.com/haldir-lb/haldir/internal/util/problems"
	"github.com/haldir-lb/haldir/internal/util/statefile"
)

// ConfirmedFile is the file in the state directory with the last change that was confirmed for the pair.
const ConfirmedFile = "confirmed.json"

var (
	// unfollowed is the problem that this node cannot apply a change that it has missed.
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

// otherConfig is the configuration of another director with the same key. It is empty if both directors have the same
// configuration.
type otherConfig struct {
	digest       string
	files        []config.Text
	differences  []string // from our configuration, one line each
	comparedWith string   // the digest of our configuration when the differences were computed
}

// configs feeds a configSync, and carries out its actions. It also knows how the configurations of the partners
// differ. It is safe for concurrent use.
type configs struct {
	reloader *reload.Reloader
	env      nodeview.Env
	wake     func() // starts an exchange

	// confirming counts the confirmations that are on their way to the partners. The change counts as waiting until
	// they have arrived, so that the operator gets the answers.
	confirming atomic.Int32

	mu            sync.Mutex
	sync          configSync
	confirmedFile *statefile.File[api.Confirmed]
	partnersFile  *statefile.File[map[string]partnerInfo]
	different     map[string]otherConfig // by node
}

func newConfigs(r *reload.Reloader, state *statefile.Folder, env nodeview.Env, wake func()) *configs {
	c := &configs{
		reloader:      r,
		env:           env,
		wake:          wake,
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

// others returns the configurations of the partners, by node.
func (c *configs) others() map[string]otherConfig {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.different)
}

// handle passes an input to the state machine.
func (c *configs) handle(in input) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	local := localConfigOf(c.reloader.State())
	actions := c.sync.step(now, local, in)
	c.carryOut(actions)
}

// carryOut performs the actions of the state machine. It does not block. The caller holds the mutex.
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

// onBehalfOf returns the context of a step that an operator has ordered on another node.
func (c *configs) onBehalfOf(name string) context.Context { return c.env.As("haldir, as on " + name) }

// Export implements Shared. Only an answer carries files, and only if the other node needs them.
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

// Merge implements Shared. If this node missed a change that was confirmed for the pair, it applies that change.
func (c *configs) Merge(_ context.Context, theirs api.Exchange, answered bool) error {
	if !answered {
		c.handle(heard{Exchange: theirs})
		return nil
	}
	compared := c.reloader.State().Config
	known := c.others()[theirs.Node]
	other := c.compare(compared, known, theirs) // parses files, so without the mutex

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

// compare returns what is known of a partner's configuration after its answer.
func (c *configs) compare(running *config.Config, known otherConfig, theirs api.Exchange) otherConfig {
	if theirs.Digest == running.Digest() {
		return otherConfig{}
	}
	if theirs.Files != nil {
		known = otherConfig{digest: theirs.Digest, files: theirs.Files}
	}
	// If this node has reloaded since its request, the other node did not know that it had to send its files.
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
	}
	return known
}

// follow applies a change that was confirmed on another node while this node was away. Only the first failure is
// reported.
func (c *configs) follow(f follow, files []config.Text) {
	ctx := c.onBehalfOf(f.from)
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

// installed is called when a confirmed change is in the files of this node.
func (c *configs) installed(change reload.Installed) {
	c.handle(installed{digest: change.Digest, before: change.Before})
}

// save repeats a write that has failed.
func (c *configs) save() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.confirmedFile.Set(c.sync.confirmed)
}
