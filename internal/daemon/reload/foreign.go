package reload

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/problems"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// This file handles configs that another node sends for haldir reload --pair. This node runs such a config from memory,
// and only writes it to its own config files ("installs" it) once the change is confirmed.

// loadChange loads and validates the config files in change as if they were this node's own. It refuses them if they
// hard-code another node's name, if a secret that they refer to differs between the nodes, or if installing them would
// overwrite local edits.
func (r *Reloader) loadChange(running *config.Config, change *api.Change) (*config.Config, error) {
	next, err := r.Load(running, change.Files)
	if err != nil {
		return next, err
	}
	if next.Node != running.Node {
		return next, errors.New(`the file has the name of one node: ` +
			`remove "name" from [node], and use haldir run --node or the host name`)
	}
	if change.Digest != "" && change.Digest != next.Digest() {
		references := slices.Sorted(maps.Keys(next.Secrets))
		places := slicesx.Map(references, secret.Where)
		return next, fmt.Errorf("a value differs from that on %s, and is not copied: it is in %s%s",
			change.From, strings.Join(places, ", or in "), phrase.Remedy("make it the same on both nodes"))
	}
	if change.From != running.Node {
		return next, r.checkUnedited(change.From, running, next.Texts)
	}
	return next, nil
}

// checkUnedited returns an error if an operator has edited this node's config files without loading them, because the
// files from the node called from would overwrite those edits. A file counts as unedited if it matches the running
// config, what was last loaded from it, or one of the texts in known.
func (r *Reloader) checkUnedited(from string, running *config.Config, known []config.Text) error {
	if err := load.Unloaded(r.Path, running.Texts, r.State().fileTexts, known); err != nil {
		return fmt.Errorf("%w%s",
			err, phrase.Remedyf("run haldir reload on %s, or copy the file of %s there", running.Node, from))
	}
	return nil
}

// uninstalled is the problem that's reported when a confirmed config from another node can't be written to this node's
// config files.
var uninstalled = problems.Kind{Log: "cannot install the confirmed files; retrying", Level: slog.LevelError}

// Installed describes a change made with haldir reload --pair that's confirmed and is in this node's config files, so
// it will survive a restart.
type Installed struct {
	Digest, Before string // the digests of the new config and of the one that it replaced
}

// Install finishes a confirmed haldir reload --pair in the background, if there is one to finish: it writes the config
// to this node's config files and then calls installed. It does nothing while a reload is running, and a failure only
// shows up in the status, so the caller has to call it periodically.
func (r *Reloader) Install(installed func(Installed)) {
	r.betweenReloads(func() { r.install(installed) })
}

// installFiles overwrites this node's config files and keeps backups of the old ones. The caller must hold r.turn.
func (r *Reloader) installFiles(files []config.Text) error {
	if r.backupsFile == nil {
		unsaved := problems.Kind{
			Log:   "cannot save the list of backups",
			Level: slog.LevelWarn,
			Quiet: true,
		}
		r.backupsFile = statefile.NewFile[load.Backups](r.StateFolder, "backups.json", unsaved)
		r.backups = r.backupsFile.Load("the next confirmed change keeps the backups of the files under other names")
	}
	made := load.Backups{}
	maps.Copy(made, r.backups)
	err := load.Install(r.Path, files, made)
	r.backups = made
	r.backupsFile.Set(made)
	return err
}

// install finishes a confirmed haldir reload --pair, if there is one to finish. If the config came from another node,
// it writes it to this node's config files. On success, it calls installed. The caller must hold r.turn.
func (r *Reloader) install(installed func(Installed)) {
	s := r.State()
	if s.From == "" {
		r.env.Problems.Set(uninstalled, nil) // nothing to install, perhaps because a reload has replaced the change
		return
	}
	if !s.Until.IsZero() {
		return // the change is not confirmed yet
	}
	if s.From != s.Config.Node {
		err := r.checkUnedited(s.From, s.Config, s.previous)
		if err == nil {
			err = r.installFiles(s.Config.Texts)
		}
		if err != nil {
			problem := fmt.Errorf("a restart returns to the previous configuration, "+
				"because the files of %s cannot be installed: %w", s.From, err)
			r.env.Problems.Set(uninstalled, problem)
			return
		}
	}
	r.env.Problems.Set(uninstalled, nil)
	installed(Installed{Digest: s.Config.Digest(), Before: s.Before})
	r.change(func(s *State) {
		s.From = ""
		s.fileTexts = s.Config.Texts
	})
	_ = r.Remember()
}
