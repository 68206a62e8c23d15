package partner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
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

// otherConfig is the configuration of another director with the same key. It is empty if both directors have the same
// configuration.
type otherConfig struct {
	digest      string
	files       []config.Text
	differences []string // compared with our configuration, whose digest is in the field here
	here        string
}

// ConfirmedFile is the file in the state directory with the last change that was confirmed for the pair.
const ConfirmedFile = "confirmed.json"

// unfollowed stands while this node cannot apply a change that it has missed.
var unfollowed = problems.Kind{Log: "cannot apply the configuration of the other node; retrying", Level: slog.LevelError}

// configs shares the latest intention for the configuration, and knows how the configurations of the partners differ. The intention is
// an api.Confirmed. With a digest, it offers the configuration that this node has run ever since it was confirmed for the pair. Without
// one, it says that an operator has changed a single node since, and ends all older offers.
type configs struct {
	reloader *reload.Reloader
	env      node.Env
	wake     func() // starts an exchange
	known    *acquaintances

	// confirming counts the confirmations that are on their way to the partners. The change counts as waiting until they have arrived,
	// so that the operator gets the answers.
	confirming atomic.Int32

	mu          sync.Mutex
	file        *statefile.File[api.Confirmed]
	confirmed   api.Confirmed
	followed    int64                  // the stamp of the last confirmed change that this node tried to apply
	followAgain time.Time              // when this node tries again after a failure
	different   map[string]otherConfig // by node
}

func newConfigs(r *reload.Reloader, state *statefile.Folder, env node.Env, wake func()) *configs {
	file := statefile.NewFile[api.Confirmed](state, ConfirmedFile, problems.Kind{Log: "cannot save the confirmed change", Level: slog.LevelError, Quiet: true})
	c := &configs{
		reloader: r, env: env, wake: wake, known: newAcquaintances(state), different: make(map[string]otherConfig),
		file: file, confirmed: file.Load("a node that was away may keep its old configuration"),
	}
	if c.confirmed.Digest != "" && c.confirmed.Digest != r.State().Settled() { // this node has started with other files
		c.confirmed = api.Confirmed{Stamp: c.confirmed.Stamp}
	}
	return c
}

// withdraw ends every offer, because an operator has changed only this node.
func (c *configs) withdraw() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setConfirmed(api.Confirmed{Stamp: c.nextStamp()})
	c.wake()
}

// nextStamp returns a stamp that is higher than all known ones. The caller holds the mutex.
func (c *configs) nextStamp() int64 {
	next := max(time.Now().UnixMilli(), c.confirmed.Stamp+1)
	for _, other := range c.known.all() {
		next = max(next, other.Stamp+1)
	}
	return next
}

// replacing returns the digests from which a node may follow once a change of the configurations with these digests is confirmed.
func (c *configs) replacing(digests ...string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := slices.Concat(c.confirmed.Replaced, digests)
	return all[max(0, len(all)-maxReplaced):]
}

// offersTo reports whether a partner would accept the present offer, with the configuration that it last ran.
func (c *configs) offersTo(name string) bool {
	return slices.Contains(c.replacing(), c.known.all()[name].Digest)
}

// missedBy reports whether a partner still has to follow the present offer.
func (c *configs) missedBy(name string) bool {
	runs := c.known.all()[name].Digest
	c.mu.Lock()
	defer c.mu.Unlock()
	return runs != c.confirmed.Digest && slices.Contains(c.confirmed.Replaced, runs)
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
	to.Confirmed, to.Waits = c.confirmed, to.Waits || c.confirming.Load() > 0
	if theirs.Digest == "" {
		to.Known = c.different[theirs.Node].digest
	} else if theirs.Digest != to.Digest && theirs.Known != to.Digest {
		to.Files = s.Config.Texts
	}
	return nil
}

// Merge implements Shared. If this node missed a change that was confirmed for the pair, it applies that change.
func (c *configs) Merge(_ context.Context, theirs api.Exchange, answered bool) error {
	c.known.update(theirs.Node, func(a *acquaintance) {
		if a.Stamp, a.Waits = theirs.Confirmed.Stamp, theirs.Waits; !theirs.Waits {
			a.Digest = theirs.Digest
		}
	})
	running := c.reloader.State().Config
	var known otherConfig
	if answered {
		known = c.compare(running, c.others()[theirs.Node], theirs)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if answered {
		c.different[theirs.Node] = known
	}
	missed, now, s := theirs.Confirmed, time.Now(), c.reloader.State()
	again, meant := missed.Stamp <= c.followed, slices.Contains(missed.Replaced, s.Settled())
	switch {
	case missed.Stamp <= c.confirmed.Stamp:
	case missed.Digest == "":
		c.setConfirmed(missed)
	case !answered:
		if !again {
			c.wake() // this node may have missed the change, and has to ask for its files
		}
	case missed.Digest != theirs.Digest, theirs.Waits, s.Config != running:
	case s.WaitsOnPair() && meant && missed.Digest == running.Digest(): // this node has missed only the confirmation
		c.env.Go(func() {
			_, _ = c.reloader.Confirm(c.env.As("haldir, as on "+theirs.Node), reload.AllNodes, c.installed)
		})
	case !s.Until.IsZero():
	case missed.Digest == running.Digest():
		c.setConfirmed(missed)
	case meant && known.digest == theirs.Digest && (!again || !now.Before(c.followAgain)):
		c.followed, c.followAgain = missed.Stamp, now.Add(retryFollow)
		c.env.Go(func() { c.follow(theirs.Node, missed, known.files, again) })
	}
	return nil
}

// compare returns what is known of a partner's configuration after its answer.
func (c *configs) compare(running *config.Config, known otherConfig, theirs api.Exchange) otherConfig {
	if theirs.Digest == running.Digest() {
		return otherConfig{}
	}
	if theirs.Files != nil {
		known.digest, known.files, known.here = theirs.Digest, theirs.Files, ""
	}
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
	if len(result.Errors) > 0 {
		err = errors.New(result.Errors[0])
	}
	if !result.Applied && err != nil {
		c.env.Problems.Set(unfollowed, fmt.Errorf("this node refuses the files of %s, which were confirmed for the pair: %w", from, err))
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
	before := []string{change.Before}
	for _, other := range c.known.all() { // it returns to its own configuration if it stops before the confirmation reaches it
		if other.Waits && other.Digest != "" && !slices.Contains(before, other.Digest) {
			before = append(before, other.Digest)
		}
	}
	replaced := c.replacing(before...)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.confirmed.Digest == change.Digest {
		return
	}
	c.setConfirmed(api.Confirmed{Stamp: c.nextStamp(), Digest: change.Digest, Replaced: replaced})
	c.wake() // for a node that has returned in the meantime
}

// setConfirmed records the last change that was confirmed for the pair. The caller holds the mutex.
func (c *configs) setConfirmed(change api.Confirmed) {
	c.confirmed = change
	c.env.Problems.Set(unfollowed, nil)
	c.file.Set(change)
}

func (c *configs) save() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.file.Set(c.confirmed)
}
