package director

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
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

func (d *Director) confirmedPath() string { return filepath.Join(d.StateDir, "confirmed.json") }

// learnConfig compares the configurations. If this node missed a change that was confirmed for the pair, learnConfig
// applies that change.
func (d *Director) learnConfig(ctx context.Context, theirs api.Exchange) error {
	var running *config.Config
	var known otherConfig
	if err := d.do(ctx, func() { running, known = d.config, d.sharing.different[theirs.Node] }); err != nil {
		return err
	}
	same := theirs.Digest == running.Digest()
	if same {
		known = otherConfig{}
	} else if theirs.Files != nil {
		known.digest, known.files, known.here = theirs.Digest, theirs.Files, ""
	}
	known.waits = theirs.Waits
	// If this node has reloaded since its request, the other node did not know that it had to send its files.
	if !same && known.digest == theirs.Digest && known.here != running.Digest() {
		known.here = running.Digest()
		if other, err := d.LoadTexts(known.files, config.HostValues{Node: running.Node}); err != nil {
			known.differences = errorLines(err)
		} else {
			known.differences = load.Changes(running, other)
		}
	}
	return d.do(ctx, func() {
		d.sharing.different[theirs.Node] = known
		missed, now := theirs.Confirmed, time.Now()
		again := missed.Stamp <= d.sharing.followed
		if missed.Stamp <= d.sharing.confirmed.Stamp || again && now.Before(d.sharing.followAgain) || missed.Digest != theirs.Digest || !d.rollback.Until.IsZero() || running != d.config {
			return
		}
		if same {
			d.setConfirmed(missed)
		} else if slices.Contains(missed.Replaced, running.Digest()) && known.digest == theirs.Digest {
			d.sharing.followed, d.sharing.followAgain = missed.Stamp, now.Add(retryFollow)
			d.follow(theirs.Node, missed, known.files, again)
		}
	})
}

// follow applies a change that was confirmed on another node while this node was away. If again is true, an earlier
// attempt has failed, and another failure is not reported.
func (d *Director) follow(from string, change api.Confirmed, files []config.Text, again bool) {
	ctx := api.WithCaller(d.background, func() api.Caller { return api.Caller{User: "haldir, as on " + from} })
	d.parts.Go(func() {
		request := api.ReconfigureRequest{DryRun: true, Change: &api.Change{From: from, Files: files}}
		if again {
			if check, err := d.reconfigureInTurn(ctx, request, false); err != nil || len(check.Errors) > 0 {
				return
			}
		}
		request.DryRun = false
		result, err := d.reconfigureInTurn(ctx, request, false)
		if err != nil {
			d.Log.Error("cannot apply the configuration of the other node", "node", from, "error", err)
		}
		if result.Applied {
			_ = d.do(ctx, func() { d.setConfirmed(change) })
			syncx.Wake(d.sharing.wake) // installs the files
		}
	})
}

// setConfirmed records the last change that was confirmed for the pair. It runs on the loop.
func (d *Director) setConfirmed(c api.Confirmed) {
	d.sharing.confirmed = c
	d.saveSoon()
}

// loadChange validates the files of a change as if they were installed on this node.
func (d *Director) loadChange(running *config.Config, change *api.Change) (*config.Config, error) {
	next, err := d.Load(running, change.Files)
	if err == nil && next.Node != running.Node {
		err = errors.New(`the file has the name of one node: remove "name" from [node], and use haldir run --node or the host name`)
	}
	if err == nil && change.Digest != "" && change.Digest != next.Digest() {
		places := slicesx.Map(slices.Sorted(maps.Keys(next.Secrets)), secret.Where)
		err = fmt.Errorf("a value differs from that on %s, and is not copied: it is in %s (remedy: make it the same on both nodes)", change.From, strings.Join(places, ", or in "))
	}
	if err == nil && change.From != running.Node {
		if err = d.wouldLose(change.From, running, next.Texts); err == nil && len(load.Changes(running, next)) == 0 {
			return running, nil // running holds the texts of the local files, whose comments might differ
		}
	}
	return next, err
}

// loadBefore loads the files that a change of the pair replaces on another node. It is used if this node already has the
// change. It returns nil if there are no such files, or if they are not valid here.
func (d *Director) loadBefore(running *config.Config, files []config.Text) *config.Config {
	if len(files) == 0 {
		return nil
	}
	placed, err := load.Placed(d.Path, files)
	if err != nil {
		return nil
	}
	before, err := d.LoadTexts(placed, config.HostValues{Node: running.Node})
	if err != nil || len(load.Changes(running, before)) == 0 {
		return nil
	}
	_ = before.Digest() // too slow for the loop
	return before
}

// wouldLose returns an error if an operator has edited the files on this node without loading them, because the files of
// another node would overwrite these edits. The files count as unedited if they contain the running configuration or the
// texts in the parameter known.
func (d *Director) wouldLose(from string, running *config.Config, known []config.Text) error {
	if err := load.Unloaded(d.Path, running.Texts, known); err != nil {
		return fmt.Errorf("%w (remedy: run haldir reload on %s, or copy the file of %s there)", err, running.Node, from)
	}
	return nil
}

// keepChange installs the files of another node once they are confirmed, and records the change for directors that are
// away. If that fails, the status shows the reason, and the next exchange tries again. Only the holder of the reload turn
// calls it.
func (d *Director) keepChange() {
	var change rollback
	var running *config.Config
	var confirmed api.Confirmed
	err := d.do(d.background, func() {
		change, running, confirmed = d.rollback, d.config, d.sharing.confirmed
		if change.From == "" {
			d.sharing.uninstalled = "" // a reload has replaced the change
		}
	})
	if err != nil || change.From == "" || !change.Until.IsZero() {
		return
	}
	if change.From != running.Node {
		if err = d.wouldLose(change.From, running, change.previous); err == nil {
			err = load.Install(d.Path, running.Texts)
		}
	}
	_ = d.do(d.background, func() {
		if err != nil {
			d.sharing.uninstalled = "a restart returns to the previous configuration, because the files of " + change.From + " cannot be installed: " + err.Error()
			return
		}
		d.sharing.uninstalled, d.rollback.From = "", ""
		if digest := running.Digest(); confirmed.Digest != digest {
			replaced := append(slices.Clone(confirmed.Replaced), change.Before)
			d.setConfirmed(api.Confirmed{
				Stamp: max(time.Now().UnixMilli(), confirmed.Stamp+1), Digest: digest, Replaced: replaced[max(0, len(replaced)-maxReplaced):],
			})
			syncx.Wake(d.sharing.wake) // for a node that has returned in the meantime
		}
	})
	if err == nil {
		_ = d.remember() // the status shows the error, and it is retried
	}
}
