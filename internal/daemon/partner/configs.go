package partner

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/internal/daemon/reload"
	"github.com/haldir-lb/haldir/internal/util/problems"
	"github.com/haldir-lb/haldir/internal/util/statefile"
)

// maxReplaced is how many earlier configurations this node remembers, so that it recognises the configuration of a
// director that was away.
const maxReplaced = 16

// retryFollow is the pause before a director tries again to apply a change that it has missed.
const retryFollow = 30 * time.Second

// otherConfig is the configuration of another director with the same key. If both directors have the same configuration,
// only the field waits is set.
type otherConfig struct {
	digest      string
	files       []config.Text
	differences []string // compared with our configuration, whose digest is in the field here
	here        string
	waits       bool // the last change waits to be confirmed
}

// ConfirmedFile is the file in the state directory with the last change that was confirmed for the pair.
const ConfirmedFile = "confirmed.json"

// configs shares the configuration that was last confirmed for the pair, and knows how the configurations of the partners differ.
type configs struct {
	reloader *reload.Reloader
	env      node.Env
	wake     func() // starts an exchange

	mu          sync.Mutex
	file        *statefile.File[api.Confirmed]
	confirmed   api.Confirmed
	followed    int64                  // the stamp of the last confirmed change that this node tried to apply
	followAgain time.Time              // when this node tries again after a failure
	different   map[string]otherConfig // by node
}

func newConfigs(r *reload.Reloader, state *statefile.Folder, env node.Env, wake func()) *configs {
	file := statefile.NewFile[api.Confirmed](state, ConfirmedFile, problems.Kind{Log: "cannot save the confirmed change", Level: slog.LevelError, Quiet: true})
	return &configs{
		reloader: r, env: env, wake: wake, different: make(map[string]otherConfig),
		file: file, confirmed: file.Load("a director that was away may keep its old configuration"),
	}
}

// others returns the configurations of the partners, by node.
func (c *configs) others() map[string]otherConfig {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.different)
}

// Export implements Shared. Only an answer carries files, and only if the other node needs them.
func (c *configs) Export(_ context.Context, to *api.Exchange, theirs api.Exchange) error {
	s := c.reloader.State()
	to.Digest, to.Waits = s.Config.Digest(), s.WaitsOnPair()
	c.mu.Lock()
	defer c.mu.Unlock()
	to.Confirmed = c.confirmed
	if theirs.Digest == "" {
		to.Known = c.different[theirs.Node].digest
	} else if theirs.Digest != to.Digest && theirs.Known != to.Digest {
		to.Files = s.Config.Texts
	}
	return nil
}

// Merge implements Shared. If this node missed a change that was confirmed for the pair, it applies that change.
func (c *configs) Merge(_ context.Context, theirs api.Exchange, answered bool) error {
	if !answered {
		c.mu.Lock()
		defer c.mu.Unlock()
		if theirs.Confirmed.Stamp > max(c.confirmed.Stamp, c.followed) {
			c.wake() // this node may have missed the change, and has to ask for its files
		}
		return nil
	}
	running := c.reloader.State().Config
	known := c.compare(running, c.others()[theirs.Node], theirs)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.different[theirs.Node] = known
	missed, now, s := theirs.Confirmed, time.Now(), c.reloader.State()
	again := missed.Stamp <= c.followed
	switch {
	case missed.Stamp <= c.confirmed.Stamp, missed.Digest != theirs.Digest, again && now.Before(c.followAgain):
	case !s.Until.IsZero(), s.Config != running:
	case theirs.Digest == running.Digest():
		c.setConfirmed(missed)
	case slices.Contains(missed.Replaced, running.Digest()) && known.digest == theirs.Digest:
		c.followed, c.followAgain = missed.Stamp, now.Add(retryFollow)
		c.env.Go(func() { c.follow(theirs.Node, missed, known.files, again) })
	}
	return nil
}

// compare returns what is known of a partner's configuration after its answer.
func (c *configs) compare(running *config.Config, known otherConfig, theirs api.Exchange) otherConfig {
	if theirs.Digest == running.Digest() {
		return otherConfig{waits: theirs.Waits}
	}
	if theirs.Files != nil {
		known.digest, known.files, known.here = theirs.Digest, theirs.Files, ""
	}
	known.waits = theirs.Waits
	// If this node has reloaded since its request, the other node did not know that it had to send its files.
	if known.digest == theirs.Digest && known.here != running.Digest() {
		known.here = running.Digest()
		if other, err := c.reloader.LoadTexts(known.files, config.HostValues{Node: running.Node}); err != nil {
			known.differences = reload.ErrorLines(err)
		} else {
			known.differences = load.Changes(running, other)
		}
	}
	return known
}

// follow applies a change that was confirmed on another node while this node was away. If again is true, an earlier
// attempt has failed, and another failure is not reported.
func (c *configs) follow(from string, change api.Confirmed, files []config.Text, again bool) {
	ctx := c.env.As("haldir, as on " + from)
	request := api.ReconfigureRequest{DryRun: true, Change: &api.Change{From: from, Files: files}}
	if again {
		if check, err := c.reloader.Reconfigure(ctx, request, reload.AllNodes); err != nil || len(check.Errors) > 0 {
			return
		}
	}
	request.DryRun = false
	result, err := c.reloader.Reconfigure(ctx, request, reload.AllNodes)
	if err != nil {
		c.env.Log.Error("cannot apply the configuration of the other node", "node", from, "error", err)
	}
	if result.Applied {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.setConfirmed(change)
		c.wake() // installs the files
	}
}

// installed records a confirmed change for directors that are away.
func (c *configs) installed(change reload.Installed) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.confirmed.Digest == change.Digest {
		return
	}
	replaced := append(slices.Clone(c.confirmed.Replaced), change.Before)
	c.setConfirmed(api.Confirmed{
		Stamp: max(time.Now().UnixMilli(), c.confirmed.Stamp+1), Digest: change.Digest, Replaced: replaced[max(0, len(replaced)-maxReplaced):],
	})
	c.wake() // for a node that has returned in the meantime
}

// setConfirmed records the last change that was confirmed for the pair. The caller holds the mutex.
func (c *configs) setConfirmed(change api.Confirmed) {
	c.confirmed = change
	c.file.Set(change)
}

func (c *configs) save() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.file.Set(c.confirmed)
}
